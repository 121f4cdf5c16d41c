package corelog.flink;

import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.flink.metrics.Counter;
import org.apache.flink.metrics.Metric;
import org.apache.flink.metrics.MetricConfig;
import org.apache.flink.metrics.MetricGroup;
import org.apache.flink.metrics.reporter.MetricReporter;
import org.apache.flink.metrics.reporter.MetricReporterFactory;
import org.apache.flink.metrics.reporter.Scheduled;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Logs how many late records each operator has had, which its metrics only count. */
public final class LateRecords implements MetricReporterFactory, MetricReporter, Scheduled {
  private static final Logger LOG = LoggerFactory.getLogger(LateRecords.class);
  private static final String DROPPED = "{} has dropped {} late record(s) so far";
  private static final String JOINED =
      "{} has had {} late record(s) so far, whose matches may be missing";

  private record Logged(String message, String operator, long count) {}

  private final Map<Counter, Logged> counters = new IdentityHashMap<>();

  @Override
  public MetricReporter createMetricReporter(Properties settings) {
    return new LateRecords();
  }

  @Override
  public void open(MetricConfig settings) {}

  @Override
  public void close() {
    report();
  }

  /** A window join has a counter for each side, with `left` or `right` before the name. */
  @Override
  public synchronized void notifyOfAddedMetric(Metric metric, String name, MetricGroup group) {
    String operator = group.getAllVariables().getOrDefault("<operator_name>", "");
    if (metric instanceof Counter counter && name.endsWith("umLateRecordsDropped")) {
      counters.put(counter, new Logged(DROPPED, operator, 0));
    } else if (metric instanceof Counter counter && name.equals(LateCounters.JOINED)) {
      counters.put(counter, new Logged(JOINED, operator, 0));
    }
  }

  @Override
  public synchronized void notifyOfRemovedMetric(Metric metric, String name, MetricGroup group) {
    if (metric instanceof Counter counter && counters.containsKey(counter)) {
      log(counter, counters.remove(counter));
    }
  }

  @Override
  public synchronized void report() {
    counters.replaceAll(LateRecords::log);
  }

  private static Logged log(Counter counter, Logged last) {
    long count = counter.getCount();
    if (count > last.count) {
      LOG.warn(last.message + ". To wait longer, use ALTER TABLE with MODIFY WATERMARK; with "
          + "--bounded no record is late", last.operator, count);
    }
    return new Logged(last.message, last.operator, count);
  }
}
