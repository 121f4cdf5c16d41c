package corelog.flink;

import java.lang.reflect.Field;

/** Private fields of Flink's classes. A field that another version of Flink lacks fails the job. */
final class Fields {
  private Fields() {}

  @SuppressWarnings("unchecked")
  static <T> T get(Object owner, String name) {
    try {
      return (T) find(owner, name).get(owner);
    } catch (IllegalAccessException error) {
      throw new IllegalStateException(error);
    }
  }

  static void set(Object owner, String name, Object value) {
    try {
      find(owner, name).set(owner, value);
    } catch (IllegalAccessException error) {
      throw new IllegalStateException(error);
    }
  }

  private static Field find(Object owner, String name) {
    for (Class<?> type = owner.getClass(); type != null; type = type.getSuperclass()) {
      for (Field field : type.getDeclaredFields()) {
        if (field.getName().equals(name)) {
          field.setAccessible(true);
          return field;
        }
      }
    }
    throw new IllegalStateException(owner.getClass().getName() + " has no field " + name);
  }
}
