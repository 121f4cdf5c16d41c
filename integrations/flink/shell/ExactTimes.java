package corelog.flink;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.Set;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.gateway.api.SqlGatewayService;
import org.apache.flink.table.gateway.api.endpoint.SqlGatewayEndpoint;
import org.apache.flink.table.gateway.api.endpoint.SqlGatewayEndpointFactory;
import org.apache.flink.table.gateway.api.endpoint.SqlGatewayEndpointFactoryUtils;
import org.apache.flink.table.gateway.api.results.ResultSetImpl;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.table.types.utils.DataTypeUtils;

/**
 * The shell's endpoint, at which each TIME of a result is a TIME(3). Flink's planner keeps the
 * milliseconds of a value, but calls its type TIME(0), by which the shell would print it.
 */
public final class ExactTimes implements SqlGatewayEndpointFactory {
  @Override
  public String factoryIdentifier() {
    return "corelog";
  }

  @Override
  public Set<ConfigOption<?>> requiredOptions() {
    return Set.of();
  }

  @Override
  public Set<ConfigOption<?>> optionalOptions() {
    return Set.of();
  }

  @Override
  public SqlGatewayEndpoint createSqlGatewayEndpoint(Context context) {
    SqlGatewayService service = context.getSqlGatewayService();
    InvocationHandler handler = (proxy, method, arguments) -> {
      try {
        Object result = method.invoke(service, arguments);
        return result instanceof ResultSetImpl rows && hasTime(rows) ? exact(rows) : result;
      } catch (InvocationTargetException error) {
        throw error.getCause();
      }
    };
    Object exact = Proxy.newProxyInstance(
        getClass().getClassLoader(), new Class<?>[] {SqlGatewayService.class}, handler);
    Configuration settings = Configuration.fromMap(context.getFlinkConfiguration().toMap());
    settings.setString("sql-gateway.endpoint.type", "rest");
    return SqlGatewayEndpointFactoryUtils
        .createSqlGatewayEndpoint((SqlGatewayService) exact, settings).get(0);
  }

  private static boolean hasTime(ResultSetImpl rows) {
    return rows.isQueryResult() && rows.getResultSchema().getColumnDataTypes().stream()
        .anyMatch(it -> LogicalTypeChecks.hasNested(it.getLogicalType(), ExactTimes::isTime));
  }

  private static boolean isTime(LogicalType type) {
    return type.is(LogicalTypeRoot.TIME_WITHOUT_TIME_ZONE);
  }

  /** The schema decides a column's width. The converter reads its type at the first row. */
  private static ResultSetImpl exact(ResultSetImpl rows) {
    Object converter = rows.getConverter();
    Fields.set(converter, "dataType", exact(Fields.<DataType>get(converter, "dataType")));
    ResolvedSchema schema = ResolvedSchema.of(rows.getResultSchema().getColumns().stream()
        .map(column -> column.copy(exact(column.getDataType()))).toList());
    return new ResultSetImpl(rows.getResultType(), rows.getNextToken(), schema, rows.getData(),
        rows.getConverter(), true, rows.getJobID(), rows.getResultKind());
  }

  private static DataType exact(DataType whole) {
    return DataTypeUtils.transform(
        whole, part -> isTime(part.getLogicalType()) ? DataTypes.TIME(3) : part);
  }
}
