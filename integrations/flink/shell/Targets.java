package corelog.flink;

import org.apache.flink.client.deployment.StandaloneClientFactory;
import org.apache.flink.client.deployment.executors.LocalExecutor;
import org.apache.flink.client.deployment.executors.RemoteExecutor;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.DeploymentOptions;
import org.apache.flink.core.execution.PipelineExecutor;
import org.apache.flink.core.execution.PipelineExecutorFactory;
import org.apache.flink.streaming.api.graph.StreamGraph;

/** Values of `execution.target` that are Flink's `local` and `remote` with {@link LateCounters}. */
public final class Targets implements PipelineExecutorFactory {
  private static final String LOCAL = "corelog-local";
  private static final String REMOTE = "corelog-remote";

  private static boolean is(String target, Configuration settings) {
    return target.equals(settings.get(DeploymentOptions.TARGET));
  }

  @Override
  public String getName() {
    return LOCAL;
  }

  @Override
  public boolean isCompatibleWith(Configuration settings) {
    return is(LOCAL, settings) || is(REMOTE, settings);
  }

  @Override
  public PipelineExecutor getExecutor(Configuration settings) {
    PipelineExecutor executor =
        is(LOCAL, settings) ? LocalExecutor.create(settings) : new RemoteExecutor(settings);
    return (job, jobSettings, loader) -> {
      LateCounters.addTo((StreamGraph) job);
      return executor.execute(job, jobSettings, loader);
    };
  }

  /** Finds the cluster for SHOW JOBS and STOP JOB. */
  public static final class Cluster extends StandaloneClientFactory {
    @Override
    public boolean isCompatibleWith(Configuration settings) {
      return is(REMOTE, settings);
    }
  }
}
