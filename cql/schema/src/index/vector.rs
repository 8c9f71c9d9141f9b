//! The options of a vector index.

use cql_types::CqlType;
use cql_vector::{InvalidVector, SearchWidth, Similarity};

use crate::column::Column;
use crate::error::SchemaError;
use crate::options::OptionMap;

/// A longer vector does not fit into one part of a row.
const DIMENSION_MAX: u16 = 16_000;

const SIMILARITY_FUNCTION: &str = "similarity_function";
const SEARCH_WIDTH: &str = "search_width";
const OPTIMIZE_FOR: &str = "optimize_for";

/// The options of a graph, and their largest values.
const GRAPH_OPTIONS: [(&str, u32); 3] = [
    ("maximum_node_connections", 512),
    ("construction_beam_width", 4_096),
    ("search_beam_width", 4_096),
];

pub(super) const OPTIONS: [&str; 6] = [
    SIMILARITY_FUNCTION,
    SEARCH_WIDTH,
    OPTIMIZE_FOR,
    GRAPH_OPTIONS[0].0,
    GRAPH_OPTIONS[1].0,
    GRAPH_OPTIONS[2].0,
];

/// How an index ranks the vectors of its column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VectorIndex {
    /// `similarity_function`.
    pub similarity: Similarity,
    /// `search_width`.
    pub width: SearchWidth,
    /// Of the column.
    pub dimension: u16,
}

impl VectorIndex {
    /// Checks a value of the column.
    ///
    /// # Errors
    /// It cannot be ranked.
    pub fn check(&self, value: &[u8]) -> Result<(), InvalidVector> {
        self.similarity.check(value, self.dimension.into())
    }

    /// The floats of a value of the column; see [`Similarity::decode`].
    ///
    /// # Errors
    /// It cannot be ranked.
    pub fn decode(&self, value: &[u8]) -> Result<Vec<f32>, InvalidVector> {
        self.similarity.decode(value, self.dimension.into())
    }

    pub(super) fn read(
        options: &OptionMap,
        column: &Column,
        warnings: &mut Vec<String>,
    ) -> Result<Self, SchemaError> {
        let refuse = |why: &str| Err(SchemaError::invalid(why).at(&column.name));
        if let Some(name) = options
            .keys()
            .find(|name| !OPTIONS.contains(&name.as_str()))
        {
            let why = format!("Properties specified [{name}] are not understood by a vector index");
            return Err(SchemaError::config(why).at(name).one_of(name, OPTIONS));
        }
        let dimension = match &column.ty {
            CqlType::Vector {
                element,
                dimensions,
            } if **element == CqlType::Float => *dimensions,
            _ => {
                return refuse(
                    "SAI ANN indexes are only allowed on vector columns with float elements",
                );
            }
        };
        if dimension > DIMENSION_MAX {
            return refuse(&format!(
                "A vector index is limited to {DIMENSION_MAX} dimensions"
            ));
        }
        let similarity = options
            .get(SIMILARITY_FUNCTION)
            .map(|name| similarity(name));
        let similarity = similarity.transpose()?.unwrap_or_default();
        if dimension == 1 && similarity == Similarity::Cosine {
            return refuse("Cosine similarity is not supported for single-dimension vectors");
        }
        check_graph_options(options, warnings)?;
        let width = options.get(SEARCH_WIDTH).map(|text| width(text));
        Ok(Self {
            similarity,
            width: width.transpose()?.unwrap_or_default(),
            dimension,
        })
    }
}

fn similarity(name: &str) -> Result<Similarity, SchemaError> {
    let mut all = Similarity::ALL.into_iter();
    let found = all.find(|(known, _)| name.eq_ignore_ascii_case(known));
    found.map(|(_, similarity)| similarity).ok_or_else(|| {
        SchemaError::invalid(format!("Similarity function {name} was not recognized"))
            .at(SIMILARITY_FUNCTION)
            .one_of(name, Similarity::ALL.map(|(name, _)| name))
    })
}

fn width(text: &str) -> Result<SearchWidth, SchemaError> {
    match text.parse::<f64>() {
        #[expect(clippy::cast_possible_truncation, reason = "in range")]
        Ok(factor @ 0.1..=100.0) => Ok(SearchWidth((factor * 1_000.0).round() as u32)),
        _ => {
            let why = format!("{SEARCH_WIDTH} must be a number from 0.1 to 100, not {text}");
            Err(SchemaError::invalid(why).at(SEARCH_WIDTH))
        }
    }
}

/// They are kept, so that a schema can move between the databases.
fn check_graph_options(options: &OptionMap, warnings: &mut Vec<String>) -> Result<(), SchemaError> {
    for (name, text) in options {
        let graph = GRAPH_OPTIONS.iter().find(|(known, _)| known == name);
        let (is_valid, wanted) = match graph {
            Some((_, most)) => (
                text.parse()
                    .is_ok_and(|number| (1..=*most).contains(&number)),
                format!("a whole number from 1 to {most}"),
            ),
            None if name == OPTIMIZE_FOR => (
                ["latency", "recall"]
                    .iter()
                    .any(|known| text.eq_ignore_ascii_case(known)),
                "latency or recall".to_owned(),
            ),
            None => continue,
        };
        if !is_valid {
            return Err(
                SchemaError::invalid(format!("{name} must be {wanted}, not {text}")).at(name),
            );
        }
        warnings.push(format!(
            "the index option '{name}' has no effect, as the index is not a graph; use '{SEARCH_WIDTH}' to trade speed for recall"
        ));
    }
    Ok(())
}
