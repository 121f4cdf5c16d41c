//! Schemas as tables.

use super::support::{rows, schema};
use crate::column::{Column, ColumnType};

/// A schema and its columns, in which `?` marks what is nullable.
const TABLES: &str = r"
{'type':'string'} | String
{} | String?
{'type':['null','integer']} | BigInt?
{'type':['number','integer']} | Double
{'type':['string','integer']} | String
{'enum':[1,2,null]} | BigInt?
{'oneOf':[{'type':'null'},{'type':'integer','connect.type':'int16'}]} | Int?
{'type':'number','connect.type':'float32'} | Float
{'type':'string','connect.type':'bytes'} | Bytes
{'type':'number','connect.parameters':{'scale':'2'}} | Decimal { precision: 38, scale: 2 }
{'type':'string','format':'date'} | Date
{@2020,'type':'string','format':'date-time'} | Timestamp { precision: 3, is_utc: true }
{'type':'array','items':{'type':'boolean'}} | [Boolean]
{'type':'array','items':[{'type':'integer'},{'type':'number'}],'additionalItems':false} | [Double]
{'type':'object','additionalProperties':{'type':'integer'}} | {String: BigInt}
{'type':'object'} | {String: String?}
{'properties':{'z':{'type':'boolean'},'a':{'$ref':'#/a'},'n':false},'required':['z'],
  'a':{'type':'object','properties':{'b':{'type':'number'}}}} | z Boolean, a (b Double?)?
{'properties':{'a':{'connect.index':1},'b':{'connect.index':0}}} | b String?, a String?
{'allOf':[{'properties':{'a':{'type':'number'}},'required':['a']},
  {'properties':{'a':{'type':'integer'},'b':{}}}]} | a BigInt, b String?
{'oneOf':[{'properties':{'k':{'const':'x'},'a':{'const':1}},'required':['k','a']},
  {'properties':{'k':{'const':'y'}},'required':['k']}]} | k String, a BigInt?
{'properties':{'next':{'$ref':'#'}}} | next Unsupported('a recursive schema')?
";

fn print(columns: &[Column]) -> String {
    Vec::from_iter(columns.iter().map(print_one)).join(", ")
}

fn print_one(column: &Column) -> String {
    let kind = match &column.kind {
        ColumnType::Array(element) => format!("[{}]", print_one(element)),
        ColumnType::Map(key, value) => format!("{{{}: {}}}", print_one(key), print_one(value)),
        ColumnType::Row(columns) => format!("({})", print(columns)),
        other => format!("{other:?}").replace('"', "'"),
    };
    format!("{} {kind}{}", column.name, if column.nullable { "?" } else { "" }).trim().to_owned()
}

#[test]
fn each_schema_has_its_columns() {
    for row in rows(TABLES) {
        assert_eq!(print(&schema(&row[0]).columns().expect(&row[0])), row[1], "{}", row[0]);
    }
}
