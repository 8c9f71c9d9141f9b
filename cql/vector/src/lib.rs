//! Approximate nearest neighbour search: an inverted file of 1-bit RaBitQ codes, whose lists grow by splits as in SPFresh.
//!
//! ```text
//!  write   vector ─► rotation ─► list of the nearest centroid (growth) ─► code of its residual
//!  search  query  ─► rotation ─► nearest lists (directory) ─► lower bounds from codes (shortlist) ─► exact distances
//! ```
//!
//! Pure: the caller stores the lists and the vectors. Floats are summed in a fixed order, so every processor computes the
//! same results.

mod code;
mod directory;
mod estimator;
mod growth;
mod kmeans;
mod rotation;
mod shortlist;
mod simd;
mod similarity;
mod threads;

pub use code::{Code, Codes};
pub use directory::{Directory, List};
pub use growth::{Changes, Grown, Growth, Store};
pub use kmeans::mean;
pub use rotation::{padded, rotate};
pub use shortlist::{Candidate, SearchWidth, Shortlist};
pub use similarity::{InvalidVector, Similarity};
pub use threads::{OneThread, Threads};

#[cfg(test)]
mod tests;
