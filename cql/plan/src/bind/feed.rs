//! From a planned `SELECT ... FROM CHANGES(t)` and values to the page that it asks for.

use std::ops::RangeInclusive;

use cql_mutation::cdc::{FeedPosition, PositionError};
use cql_types::{Bound, CdcStream, Token, WriteTime};

use crate::bind::keys::key_value;
use crate::bind::read::Paging;
use crate::error::{DiagnosticCode, PlanError};
use crate::expr::{BindContext, BindValues};
use crate::plan::{FeedPlan, PositionTerm, RangeOp, ReadPlan};

/// The rows of a page if the client sets neither a page size nor LIMIT.
const DEFAULT_ROWS: u64 = 5_000;

/// A request for one page of a feed.
#[derive(Debug)]
pub struct BoundFeed {
    /// Where the page begins.
    pub from: FeedFrom,
    /// The streams of the token range.
    pub streams: RangeInclusive<CdcStream>,
    /// The number of rows after which the page ends, unless that would divide a write.
    pub limit: u64,
}

/// Where a page of a feed begins.
#[derive(Debug)]
pub enum FeedFrom {
    /// At the oldest change that is kept.
    Oldest,
    /// At the present.
    Now,
    /// At the last commit.
    Frontier,
    /// Before the first write.
    Created,
    /// After the position of an earlier row.
    After(FeedPosition),
    /// After the first position, up to and with the second.
    Between(Box<[FeedPosition; 2]>),
}

impl FeedFrom {
    fn positions(&self) -> &[FeedPosition] {
        match self {
            Self::Oldest | Self::Now | Self::Frontier | Self::Created => &[],
            Self::After(position) => std::slice::from_ref(position),
            Self::Between(both) => &**both,
        }
    }
}

impl ReadPlan {
    /// The request for these values, if [`ReadPlan::changes_of`] has a table.
    ///
    /// # Errors
    /// `INVALID` for a bad position, token range or limit, and for any paging state.
    pub fn bind_feed<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        paging: &Paging<'_>,
    ) -> Result<BoundFeed, PlanError> {
        let Some(feed) = &self.feed else {
            unreachable!("the read of a table is bound as a feed")
        };
        if paging.state.is_some() {
            return Err(PlanError::invalid("CHANGES has no paging state")
                .with_code(DiagnosticCode::Paging)
                .help("repeat the statement with the position of the last row"));
        }
        let limit = Self::row_limit(self.limit.as_ref(), "LIMIT", values, ctx)?;
        let page = paging.rows.map(|rows| u64::from(rows).max(1));
        let (from, streams) = (feed.start(values, ctx)?, feed.streams(values, ctx)?);
        // The coordinator checks these too, but only a request that fails here is tried again
        // if this node lags behind the schema under which the position was made.
        for position in from.positions() {
            if let Err(error @ (PositionError::OtherTable | PositionError::Interrupted)) =
                position.check(&feed.base, &streams, WriteTime(ctx.node_time))
            {
                return Err(bad_position(error));
            }
        }
        Ok(BoundFeed {
            from,
            streams,
            limit: limit.into_iter().chain(page).min().unwrap_or(DEFAULT_ROWS),
        })
    }
}

fn bad_position(error: PositionError) -> PlanError {
    PlanError::invalid(error.to_string())
}

impl FeedPlan {
    fn start<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> Result<FeedFrom, PlanError> {
        let term = match &self.position {
            None => return Ok(FeedFrom::Oldest),
            Some(PositionTerm::Now) => return Ok(FeedFrom::Now),
            Some(PositionTerm::Frontier) => return Ok(FeedFrom::Frontier),
            Some(PositionTerm::Created) => return Ok(FeedFrom::Created),
            Some(PositionTerm::Blob(term)) => term,
        };
        let decode = |bytes: &[u8]| FeedPosition::decode(bytes).map_err(bad_position);
        match term.evaluate(values, ctx)? {
            Bound::Value(bytes) => match &self.last_position {
                None if bytes.is_empty() => Ok(FeedFrom::Oldest),
                None => decode(&bytes).map(FeedFrom::After),
                Some(_) if bytes.is_empty() => Err(Self::end_without_start()),
                Some(last) => {
                    let last = decode(&key_value(last, "position", values, ctx)?)?;
                    Ok(FeedFrom::Between(Box::new([decode(&bytes)?, last])))
                }
            },
            // A reader that has lost its position must not begin anew unnoticed.
            Bound::Null | Bound::Unset => Err(PlanError::invalid("The position is null or unset")
                .with_code(DiagnosticCode::Value)
                .help("pass that of the last row, or an empty blob to begin at the oldest change")),
        }
    }

    fn streams<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> Result<RangeInclusive<CdcStream>, PlanError> {
        let invalid = |message: &str| PlanError::invalid(message).with_code(DiagnosticCode::Where);
        let (mut first, mut last) = (Some(i64::MIN), Some(i64::MAX));
        for (op, term) in &self.tokens {
            let token = <[u8; 8]>::try_from(&*key_value(term, "token", values, ctx)?)
                .map(i64::from_be_bytes)
                .map_err(|_| invalid("a token must be a bigint"))?;
            match op {
                // No partition has the lowest token.
                RangeOp::Greater if token == i64::MIN => {}
                RangeOp::Greater => first = token.checked_add(1),
                RangeOp::GreaterOrEqual => first = Some(token),
                RangeOp::Less => last = token.checked_sub(1),
                RangeOp::LessOrEqual => last = Some(token),
            }
        }
        let Some((first, last)) = first.zip(last).filter(|(first, last)| first <= last) else {
            return Err(invalid("The token range of CHANGES is empty")
                .help("a range cannot wrap around the ring"));
        };
        let streams = CdcStream::of(Token(first))..=CdcStream::of(Token(last));
        let (start, end) = (
            streams.start().first_token().0,
            streams.end().last_token().0,
        );
        if (first, last) != (start, end) {
            return Err(invalid(
                "The token range of CHANGES must consist of whole streams, each 1/64 of the ring",
            )
            .help(format!("use token >= {start} AND token <= {end}")));
        }
        Ok(streams)
    }
}
