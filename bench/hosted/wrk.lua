-- The requests of wrk's one thread. The arguments are `ids FIRST LAST` for lookups of random ids
-- below the URL, or `records FILE` for posts of that body. The last output line is the result.

local thread

function setup(created)
  thread = created
end

function init(arguments)
  refused = 0
  if arguments[1] == "ids" then
    local first, last = tonumber(arguments[2]), tonumber(arguments[3])
    local before, after = wrk.format("GET", wrk.path .. "@"):match("^(.-)@(.*)$")
    request = function() return before .. math.random(first, last) .. after end
  else
    local headers = { ["Content-Type"] = "application/vnd.kafka.json.v2+json" }
    local text = wrk.format("POST", wrk.path, headers, io.open(arguments[2]):read("*a"))
    request = function() return text end
    -- A response with status 200 can still refuse records.
    response = function(_, _, body)
      if body:find("[", 1, true) == nil or body:find('"offset":null', 1, true) then
        refused = refused + 1
      end
    end
  end
end

-- wrk builds its request only once unless this function exists before `init`.
function request() end

function done(summary)
  local errors = summary.errors
  local failures = errors.connect + errors.read + errors.write + errors.status + errors.timeout
  print(summary.requests, summary.duration / 1e6, failures + thread:get("refused"))
end
