package corelog.flink;

import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.metrics.Counter;
import org.apache.flink.streaming.api.functions.co.KeyedCoProcessFunction;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.AbstractUdfStreamOperator;
import org.apache.flink.streaming.api.operators.SimpleOperatorFactory;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.operators.join.interval.RowTimeIntervalJoin;
import org.apache.flink.table.runtime.operators.sort.RowTimeSortOperator;
import org.apache.flink.util.Collector;

/** Counts late records in the operators where Flink does not. Their results and state stay. */
final class LateCounters {
  static final String DROPPED = "numLateRecordsDropped";
  static final String JOINED = "numLateRecordsIn";

  private LateCounters() {}

  static void addTo(StreamGraph job) {
    for (StreamNode node : job.getStreamNodes()) {
      if (!(node.getOperatorFactory() instanceof SimpleOperatorFactory<?> factory)) {
        continue;
      }
      if (factory.getOperator() instanceof RowTimeSortOperator sort) {
        Fields.set(factory, "operator", new Sort(sort));
      } else if (factory.getOperator() instanceof AbstractUdfStreamOperator<?, ?> operator
          && operator.getUserFunction() instanceof RowTimeIntervalJoin join) {
        Fields.set(operator, "userFunction", new Join(join));
      }
    }
  }

  /** A sort drops a row that is not after the last one that it has emitted. */
  private static final class Sort extends RowTimeSortOperator {
    private static final long serialVersionUID = 1;

    private final int timeColumn;
    private transient ValueState<Long> emittedUpTo;
    private transient Counter late;

    Sort(RowTimeSortOperator sort) {
      super(Fields.get(sort, "inputRowType"), Fields.get(sort, "rowTimeIdx"),
          Fields.get(sort, "gComparator"));
      timeColumn = Fields.get(sort, "rowTimeIdx");
    }

    @Override
    public void open() throws Exception {
      super.open();
      emittedUpTo = Fields.get(this, "lastTriggeringTsState");
      late = getMetricGroup().counter(DROPPED);
    }

    @Override
    public void processElement(StreamRecord<RowData> element) throws Exception {
      Long last = emittedUpTo.value();
      if (last != null && element.getValue().getLong(timeColumn) <= last) {
        late.inc();
      }
      super.processElement(element);
    }
  }

  /** A row that is not after the watermark meets only the partners that the join still has. */
  private static final class Join
      extends KeyedCoProcessFunction<RowData, RowData, RowData, RowData> {
    private static final long serialVersionUID = 1;

    private final KeyedCoProcessFunction<RowData, RowData, RowData, RowData> join;
    private final int leftColumn;
    private final int rightColumn;
    private transient Counter late;

    Join(RowTimeIntervalJoin join) {
      this.join = join;
      leftColumn = Fields.get(join, "leftTimeIdx");
      rightColumn = Fields.get(join, "rightTimeIdx");
    }

    @Override
    public void open(OpenContext context) throws Exception {
      late = getRuntimeContext().getMetricGroup().counter(JOINED);
      join.setRuntimeContext(getRuntimeContext());
      join.open(context);
    }

    @Override
    public void close() throws Exception {
      join.close();
    }

    @Override
    public void processElement1(RowData row, Context context, Collector<RowData> out)
        throws Exception {
      count(row.getLong(leftColumn), context);
      join.processElement1(row, context, out);
    }

    @Override
    public void processElement2(RowData row, Context context, Collector<RowData> out)
        throws Exception {
      count(row.getLong(rightColumn), context);
      join.processElement2(row, context, out);
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<RowData> out)
        throws Exception {
      join.onTimer(time, context, out);
    }

    /** The join's clock starts at 1970. */
    private void count(long time, Context context) {
      if (time <= Math.max(0, context.timerService().currentWatermark())) {
        late.inc();
      }
    }
  }
}
