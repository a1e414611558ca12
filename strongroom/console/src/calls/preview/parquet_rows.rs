//! The first rows of a Parquet file, from its footer and the first pages of its columns.
//!
//! Each field of a structure is a column of its own. The library's reader of rows is not used, since it copies a
//! string as often as a list repeats it.

use super::parquet_pages::{Fetch, Pages, Source};
use super::tables::Table;
use super::{COLUMNS, ROWS, VALUE_BYTES};
use anyhow::{Context, Result, anyhow, ensure};
use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type};
use parquet::column::reader::ColumnReaderImpl;
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FixedLenByteArrayType, FloatType,
    Int32Type, Int64Type, Int96, Int96Type,
};
use parquet::file::metadata::{
    ColumnChunkMetaData, ParquetMetaData, ParquetMetaDataOptions, ParquetMetaDataReader,
};
use parquet::record::Field;
use parquet::schema::types::ColumnDescPtr;
use std::sync::Arc;
use std::thread;

const MAX_FOOTER_BYTES: u64 = 16 << 20;
/// About a thousand columns. It also limits the nesting, which the library follows by recursion.
const MAX_SCHEMA_BYTES: usize = 32 << 10;
/// For the deepest nesting that fits into a schema.
const STACK_BYTES: usize = 64 << 20;
/// Longer binary values are shown by their length.
const MAX_HEX_BYTES: usize = 32;
/// The most digits after the point that a decimal of 256 bits has.
const MAX_SCALE: i32 = 76;
/// The library ends every timestamp with this, also one that has no zone.
const UTC: &str = " +00:00";

pub(super) fn table(size: u64, fetch: Fetch) -> Result<Table> {
    let reader = thread::Builder::new().stack_size(STACK_BYTES);
    // The library panics on some damaged files.
    let outcome = reader.spawn(move || first_rows(size, fetch))?.join();
    outcome.map_err(|_| anyhow!("the Parquet file is damaged"))?
}

/// The rows come from the first row group only.
fn first_rows(size: u64, fetch: Fetch) -> Result<Table> {
    let metadata = footer(size, &fetch)?;
    let (source, file) = (Arc::new(Source::new(size, fetch)), metadata.file_metadata());
    let group = metadata.row_groups().iter().find(|it| it.num_rows() > 0);
    let rows = ROWS.min(group.map_or(0, |it| it.num_rows()).try_into()?);
    let schema = file.schema_descr();
    let mut table = Table {
        rows: vec![Vec::new(); 1 + rows],
        has_more_rows: file.num_rows() > i64::try_from(rows)?,
        has_more_columns: schema.num_columns() > COLUMNS,
        total_rows: Some(file.num_rows()),
        omitted: Vec::new(),
    };
    for (at, column) in schema.columns().iter().enumerate().take(COLUMNS) {
        let name = column.path().string().replace(".list.element", "[]");
        match group.map_or(Ok(Vec::new()), |it| cells(&source, it.column(at), rows)) {
            Ok(cells) => {
                for (row, cell) in table.rows.iter_mut().zip([name].into_iter().chain(cells)) {
                    row.push(cell);
                }
            }
            Err(error) => table.omitted.push((name, error.root_cause().to_string())),
        }
    }
    Ok(table)
}

fn footer(size: u64, fetch: &Fetch) -> Result<ParquetMetaData> {
    let cut = "the Parquet file is cut off or damaged";
    let end = size.checked_sub(8).context(cut)?;
    let tail = fetch(end, 8)?;
    let length = tail.strip_suffix(b"PAR1").context(cut)?;
    let length = u64::from(u32::from_le_bytes(length.try_into()?));
    let start = end.checked_sub(length).context(cut)?;
    ensure!(
        length <= MAX_FOOTER_BYTES,
        "the footer of the Parquet file is too large for a preview"
    );
    let bytes = fetch(start, length)?;
    let schema = ParquetMetaDataReader::decode_schema(&bytes[..bytes.len().min(MAX_SCHEMA_BYTES)])
        .context("the schema of the Parquet file is damaged, or too large for a preview")?;
    let options = ParquetMetaDataOptions::new().with_schema(schema);
    ParquetMetaDataReader::decode_metadata_with_options(&bytes, Some(&options)).context(cut)
}

fn cells(source: &Arc<Source>, chunk: &ColumnChunkMetaData, rows: usize) -> Result<Vec<String>> {
    let column = &chunk.column_descr_ptr();
    ensure!(
        column.max_rep_level() <= 1,
        "previews do not show lists of lists"
    );
    ensure!(column.type_scale() <= MAX_SCALE, "it has too many digits");
    let pages = Pages::of(source.clone(), chunk, rows)?;
    let reader = CellReader {
        column: column.clone(),
        pages,
        rows,
    };
    match column.physical_type() {
        Type::BOOLEAN => reader.read::<BoolType>(bool::to_string),
        Type::INT32 => reader.read::<Int32Type>(|it| Field::convert_int32(column, *it).to_string()),
        Type::INT64 => reader.read::<Int64Type>(|it| int64_as_text(column, *it)),
        Type::INT96 => reader.read::<Int96Type>(int96_as_text),
        Type::FLOAT => reader.read::<FloatType>(|it| format!("{it:?}")),
        Type::DOUBLE => reader.read::<DoubleType>(|it| format!("{it:?}")),
        Type::BYTE_ARRAY => reader.read::<ByteArrayType>(|it| bytes_as_text(column, it)),
        Type::FIXED_LEN_BYTE_ARRAY => {
            reader.read::<FixedLenByteArrayType>(|it| bytes_as_text(column, it))
        }
    }
}

struct CellReader {
    column: ColumnDescPtr,
    pages: Pages,
    rows: usize,
}

impl CellReader {
    /// The repetition level 0 begins a row. The definition level says how much of the column's path is present.
    fn read<T: DataType>(self, show: impl Fn(&T::T) -> String) -> Result<Vec<String>> {
        let Self {
            column,
            pages,
            rows,
        } = self;
        let (mut definitions, mut repetitions) = (Vec::<i16>::new(), Vec::<i16>::new());
        let mut values = Vec::<T::T>::new();
        let mut reader = ColumnReaderImpl::<T>::new(column.clone(), Box::new(pages));
        let (_, _, levels) = reader.read_records(
            rows,
            Some(&mut definitions),
            Some(&mut repetitions),
            &mut values,
        )?;
        let is_list = column.max_rep_level() > 0;
        let element = column.repeated_ancestor_def_level();
        let (mut values, mut cells) = (values.iter(), Vec::<String>::new());
        for at in 0..levels {
            let level = definitions.get(at).copied().unwrap_or(0);
            let value = if level == column.max_def_level() {
                values.next()
            } else {
                None
            };
            let shown = || value.map_or_else(|| "null".to_owned(), &show);
            if repetitions.get(at).is_some_and(|it| *it > 0) {
                let cell = cells.last_mut().context("it is damaged")?;
                if cell.len() <= VALUE_BYTES {
                    cell.pop();
                    cell.push_str(", ");
                    cell.push_str(&shown());
                    cell.push(']');
                }
            } else if is_list && level >= element {
                cells.push(format!("[{}]", shown()));
            } else if is_list && level == element - 1 {
                cells.push("[]".to_owned());
            } else {
                cells.push(shown());
            }
        }
        ensure!(cells.len() == rows, "it is damaged");
        for cell in cells.iter_mut().filter(|it| it.len() > VALUE_BYTES) {
            cell.truncate(cell.floor_char_boundary(VALUE_BYTES));
            cell.push('…');
        }
        Ok(cells)
    }
}

/// The library formats no nanoseconds, so their three digits follow its microseconds.
fn int64_as_text(column: &ColumnDescPtr, value: i64) -> String {
    let (micros, nanos) = (value.div_euclid(1000), value.rem_euclid(1000));
    match column.logical_type_ref() {
        Some(LogicalType::Timestamp(kind)) => {
            let time = match kind.unit {
                TimeUnit::MILLIS => without_zone(&Field::TimestampMillis(value)),
                TimeUnit::MICROS => without_zone(&Field::TimestampMicros(value)),
                TimeUnit::NANOS => with_nanos(&Field::TimestampMicros(micros), nanos),
            };
            time + if kind.is_adjusted_to_u_t_c { UTC } else { "" }
        }
        Some(LogicalType::Time(kind)) if kind.unit == TimeUnit::NANOS => {
            with_nanos(&Field::TimeMicros(micros), nanos)
        }
        _ => Field::convert_int64(column, value).to_string(),
    }
}

/// A timestamp of Spark or Hive, which states no zone. Its count of nanoseconds wraps after the year 2262, but the
/// difference to its microseconds stays right.
fn int96_as_text(value: &Int96) -> String {
    let micros = value.to_micros();
    let nanos = value.to_nanos().wrapping_sub(micros.wrapping_mul(1000));
    with_nanos(&Field::TimestampMicros(micros), nanos)
}

fn with_nanos(micros: &Field, nanos: i64) -> String {
    format!("{}{nanos:03}", without_zone(micros))
}

fn without_zone(time: &Field) -> String {
    time.to_string().trim_end_matches(UTC).to_owned()
}

/// A long text keeps a little more than a cell holds, so that the cell is marked as cut.
fn bytes_as_text(column: &ColumnDescPtr, value: &ByteArray) -> String {
    let (bytes, kind) = (value.data(), column.converted_type());
    let start = &bytes[..bytes.len().min(VALUE_BYTES + 8)];
    let is_short = bytes.len() <= MAX_HEX_BYTES;
    let is_number =
        kind == ConvertedType::DECIMAL || column.logical_type_ref() == Some(&LogicalType::Float16);
    if is_number
        && is_short
        && let Ok(number) = Field::convert_byte_array(column, value.clone())
    {
        return number.to_string();
    }
    let text = start.utf8_chunks().next().map_or("", |it| it.valid());
    // The cut may go through a character.
    let is_text = column.physical_type() == Type::BYTE_ARRAY
        && (text.len() == bytes.len() || text.len() > VALUE_BYTES)
        && !text.contains('\0');
    if is_text && column.max_rep_level() > 0 {
        serde_json::Value::from(text).to_string()
    } else if is_text {
        text.to_owned()
    } else if is_short {
        format!("0x{}", hex::encode(bytes))
    } else {
        format!("({} bytes)", bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use parquet::basic::Compression;
    use parquet::file::properties::WriterProperties;
    use parquet::file::writer::SerializedFileWriter;
    use parquet::schema::parser::parse_message_type;

    /// One column of strings, compressed with Snappy.
    fn file(field: &str, values: &[&str], definitions: &[i16], repetitions: &[i16]) -> Vec<u8> {
        let values = Vec::from_iter(values.iter().copied().map(ByteArray::from));
        file_of::<ByteArrayType>(field, &values, definitions, repetitions)
    }

    fn file_of<T: DataType>(
        field: &str,
        values: &[T::T],
        definitions: &[i16],
        repetitions: &[i16],
    ) -> Vec<u8> {
        let schema = Arc::new(parse_message_type(&format!("message m {{ {field} }}")).unwrap());
        let properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
        let properties = Arc::new(properties.build());
        let mut file = SerializedFileWriter::new(Vec::new(), schema, properties).unwrap();
        let mut group = file.next_row_group().unwrap();
        let mut column = group.next_column().unwrap().unwrap();
        let repetitions = (!repetitions.is_empty()).then_some(repetitions);
        column
            .typed::<T>()
            .write_batch(values, Some(definitions), repetitions)
            .unwrap();
        column.close().unwrap();
        group.close().unwrap();
        file.into_inner().unwrap()
    }

    fn read(file: &[u8]) -> Result<Table> {
        let file = Bytes::copy_from_slice(file);
        let size = file.len() as u64;
        let fetch = move |at: u64, most: u64| -> Result<Bytes> {
            let (start, end) = (at.min(size), at.saturating_add(most).min(size));
            Ok(file.slice(usize::try_from(start)?..usize::try_from(end)?))
        };
        table(size, Arc::new(fetch))
    }

    const TEXT: &str = "optional binary text (UTF8);";

    #[test]
    fn values_nulls_and_lists_are_told_apart() {
        let texts = file(TEXT, &["ä", "", "\0"], &[1, 0, 1, 1], &[]);
        assert_eq!(
            read(&texts).unwrap().rows.concat(),
            ["text", "ä", "null", "", "0x00"]
        );
        let list =
            "optional group tags (LIST) { repeated group list { optional binary element; } }";
        let lists = file(list, &["a", "b"], &[3, 2, 3, 1, 0], &[0, 1, 1, 0, 0]);
        assert_eq!(
            read(&lists).unwrap().rows.concat(),
            ["tags[]", r#"["a", null, "b"]"#, "[]", "null"]
        );
    }

    fn cell<T: DataType>(field: &str, value: T::T) -> String {
        let file = file_of::<T>(&format!("optional {field};"), &[value], &[1], &[]);
        read(&file).unwrap().rows[1].concat()
    }

    #[test]
    fn times_and_half_floats_are_no_raw_numbers() {
        const NOON: i64 = 1_714_996_800;
        for (kind, value, wanted) in [
            (
                "TIMESTAMP(MILLIS,true)",
                NOON * 1000 + 7,
                "2024-05-06 12:00:00.007 +00:00",
            ),
            (
                "TIMESTAMP(MICROS,false)",
                NOON * 1_000_000,
                "2024-05-06 12:00:00.000000",
            ),
            (
                "TIMESTAMP(NANOS,true)",
                NOON * 1_000_000_000 + 7,
                "2024-05-06 12:00:00.000000007 +00:00",
            ),
            (
                "TIMESTAMP(NANOS,false)",
                -1,
                "1969-12-31 23:59:59.999999999",
            ),
            ("TIME(NANOS,false)", 3_600_000_000_007, "01:00:00.000000007"),
        ] {
            assert_eq!(
                cell::<Int64Type>(&format!("int64 at ({kind})"), value),
                wanted
            );
        }
        let last_day = Int96::from(vec![1007, 0, 5_373_484]);
        assert_eq!(
            cell::<Int96Type>("int96 at", last_day),
            "9999-12-31 00:00:00.000001007"
        );
        let half = ByteArray::from(vec![0x00, 0xbe]).into();
        assert_eq!(
            cell::<FixedLenByteArrayType>("fixed_len_byte_array(2) x (FLOAT16)", half),
            "-1.5"
        );
    }

    #[test]
    fn a_part_says_so() {
        let long = "€".repeat(VALUE_BYTES);
        let it = read(&file(TEXT, &[long.as_str(); 60], &[1; 60], &[])).unwrap();
        assert_eq!(
            (it.rows.len(), it.has_more_rows, it.total_rows),
            (1 + ROWS, true, Some(60))
        );
        assert!(it.rows[1][0].ends_with("€…") && it.rows[1][0].len() < long.len());
    }

    #[test]
    fn damage_is_named() {
        let mut file = file(TEXT, &["a"], &[1], &[]);
        let error = read(&file[..file.len() - 1]).unwrap_err();
        assert!(error.to_string().contains("cut off"));
        // The header of the first page.
        file[4..12].fill(0);
        assert_eq!(read(&file).unwrap().omitted[0].0, "text");
    }
}
