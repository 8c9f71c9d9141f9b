//! Where the rows of a result go.

/// Takes the cells of a result, row by row, each row with as many cells as the result has columns.
pub trait RowSink {
    /// A row begins.
    fn begin_row(&mut self);

    /// The next cell of the row; `None` is null.
    fn cell(&mut self, value: Option<&[u8]>);
}
