//! Audit records as a Parquet file. `docs/stewarding/audit.md` has the columns.

use anyhow::{Context, Result};
use messages::metadata::WallTime;
use messages::trail::AuditRow;
use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedFileWriter, SerializedRowGroupWriter};
use parquet::schema::parser::parse_message_type;
use std::sync::Arc;

/// Readers skip whole groups by the least and the greatest value of a column.
const ROWS_IN_GROUP: usize = 20_000;

/// A row of the file.
pub(super) struct ArchivedRecord {
    /// Its number in its server's trail.
    pub(super) number: u64,
    pub(super) time: WallTime,
    pub(super) row: AuditRow,
}

/// How a column gets its values.
enum Column {
    Time,
    Number(fn(&ArchivedRecord) -> Option<u64>),
    Text(fn(&AuditRow) -> &str),
}

/// The fields of `strongroom audit report --json`, and `record`. New columns go to the end.
const COLUMNS: [(&str, Column); AuditRow::FIELDS.len() + 1] = [
    ("time", Column::Time),
    ("user", Column::Text(|row| &row.user)),
    ("access_key", Column::Text(|row| &row.access_key)),
    ("address", Column::Text(|row| &row.address)),
    ("operation", Column::Text(|row| &row.operation)),
    ("bucket", Column::Text(|row| &row.bucket)),
    ("object", Column::Text(|row| &row.object)),
    ("version", Column::Text(|row| &row.version)),
    ("first_byte", Column::Number(|record| record.row.first_byte)),
    ("bytes", Column::Number(|record| record.row.bytes)),
    ("label", Column::Text(|row| &row.label)),
    ("result", Column::Text(|row| &row.result)),
    ("request", Column::Text(|row| &row.request)),
    ("detail", Column::Text(|row| &row.detail)),
    ("caller", Column::Text(|row| &row.caller)),
    ("server", Column::Number(|record| Some(record.row.server))),
    ("record", Column::Number(|record| Some(record.number))),
    ("via", Column::Text(|row| &row.via)),
    ("access", Column::Text(|row| &row.access)),
    ("call", Column::Text(|row| &row.call)),
];

/// The file with these records, sorted by bucket and object: who has read one is in few places.
pub(super) fn encode(mut records: Vec<ArchivedRecord>) -> Result<Vec<u8>> {
    records.sort_by(|a, b| (&a.row.bucket, &a.row.object).cmp(&(&b.row.bucket, &b.row.object)));
    let fields = COLUMNS.iter().map(|(name, column)| match column {
        Column::Time => format!("required int64 {name} (TIMESTAMP(MILLIS, true));"),
        Column::Number(_) => format!("optional int64 {name};"),
        Column::Text(_) => format!("required binary {name} (STRING);"),
    });
    let schema = format!("message audit {{ {} }}", fields.collect::<String>());
    let schema = Arc::new(parse_message_type(&schema)?);
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
    let mut file = SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties.build()))?;
    for records in records.chunks(ROWS_IN_GROUP) {
        let mut group = file.next_row_group()?;
        for (_, column) in &COLUMNS {
            write_column(&mut group, column, records)?;
        }
        group.close()?;
    }
    Ok(file.into_inner()?)
}

fn write_column(
    group: &mut SerializedRowGroupWriter<'_, Vec<u8>>,
    column: &Column,
    records: &[ArchivedRecord],
) -> Result<()> {
    let mut writer = group.next_column()?.context("the schema has each column")?;
    let records = records.iter();
    match column {
        Column::Time => {
            let times: Vec<i64> = records.map(|it| it.time.0.cast_signed()).collect();
            writer
                .typed::<Int64Type>()
                .write_batch(&times, None, None)?
        }
        Column::Number(of) => {
            let present: Vec<i16> = records.clone().map(|it| of(it).is_some().into()).collect();
            let numbers: Vec<i64> = records.filter_map(of).map(u64::cast_signed).collect();
            let numbers_column = writer.typed::<Int64Type>();
            numbers_column.write_batch(&numbers, Some(&present), None)?
        }
        Column::Text(of) => {
            let texts: Vec<ByteArray> = records.map(|it| of(&it.row).into()).collect();
            writer
                .typed::<ByteArrayType>()
                .write_batch(&texts, None, None)?
        }
    };
    Ok(writer.close()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reports and the archive have the same columns.
    #[test]
    fn columns_are_those_of_reports() {
        let names = COLUMNS.iter().map(|(name, _)| *name);
        let names: Vec<&str> = names.filter(|name| *name != "record").collect();
        assert_eq!(names, AuditRow::FIELDS);
    }
}
