//! Sorts lists and splits them into pages.

use super::request::{NOTICE, Request, encode};
use kq_cli_base::failure::Failure;
use minijinja::Value;
use serde::Serialize;
use std::cmp::Reverse;

/// Rows on one page of a table.
const PAGE_ROWS: usize = 50;

/// The argument of the `pager` macro.
#[derive(Serialize)]
pub(crate) struct Pager {
    /// Positions of the first and last item shown, counted from 1.
    first: usize,
    last: usize,
    total: usize,
    /// Links that keep the other parameters.
    previous: Option<String>,
    next: Option<String>,
}

/// Returns the rows of the selected page, after [`sort`].
///
/// # Errors
/// See [`paginate`].
pub(crate) fn table<T>(
    request: &Request,
    mut items: Vec<T>,
    row: impl Fn(&T) -> Value,
) -> Result<(Vec<Value>, Pager), Failure> {
    sort(request, &mut items, &row);
    let pager = paginate(request, &mut items)?;
    Ok((items.iter().map(row).collect(), pager))
}

/// Sorts by the field of `row` that the parameter `sort` names, as the links of the `th` macro do. The order is
/// descending unless `order` is `asc`. Unknown values come last, and equal ones keep their order.
pub(crate) fn sort<T>(request: &Request, items: &mut [T], row: impl Fn(&T) -> Value) {
    let Some(column) = request.get("sort") else { return };
    let field = |item: &T| row(item).get_attr(column).ok().filter(|value| !value.is_none() && !value.is_undefined());
    if request.get("order") == Some("asc") {
        items.sort_by_cached_key(|item| {
            let value = field(item);
            (value.is_none(), value)
        });
    } else {
        items.sort_by_cached_key(|item| Reverse(field(item)));
    }
}

/// Whether the list is sorted by one of these columns, whose values are then needed for all pages.
pub(crate) fn is_sorted_by(request: &Request, columns: &[&str]) -> bool {
    request.get("sort").is_some_and(|column| columns.contains(&column))
}

/// Keeps the items of the page that the parameter `page` selects. A number beyond the end selects the last page.
///
/// # Errors
/// If `page` is not a number.
pub(crate) fn paginate<T>(request: &Request, items: &mut Vec<T>) -> Result<Pager, Failure> {
    paginate_by(request, items, PAGE_ROWS)
}

/// Like [`paginate`], with `size` items on a page.
///
/// # Errors
/// See [`paginate`].
pub(crate) fn paginate_by<T>(request: &Request, items: &mut Vec<T>, size: usize) -> Result<Pager, Failure> {
    let total = items.len();
    let pages = total.div_ceil(size).max(1);
    let page = request.number::<usize>("page")?.unwrap_or(1).clamp(1, pages);
    let start = (page - 1) * size;
    let end = total.min(page * size);
    items.truncate(end);
    items.drain(..start);
    Ok(Pager {
        first: end.min(start + 1),
        last: end,
        total,
        previous: (page > 1).then(|| link(request, page - 1)),
        next: (page < pages).then(|| link(request, page + 1)),
    })
}

fn link(request: &Request, page: usize) -> String {
    let page = page.to_string();
    let kept = request.params.iter().filter(|(name, _)| name != "page" && name != NOTICE);
    let mut query: Vec<(&str, &str)> = kept.map(|(name, value)| (name.as_str(), value.as_str())).collect();
    query.push(("page", page.as_str()));
    format!("?{}", encode(&query))
}

#[cfg(test)]
mod tests {
    use super::*;
    use minijinja::context;

    #[test]
    fn a_table_is_sorted_across_its_pages_with_unknown_values_last() {
        let ids = |params: &[(&str, &str)]| -> Vec<i64> {
            let row = |id: &i64| context! { id, size => (*id > 0).then_some(id % 30) };
            let (rows, _) = table(&Request::with_params(params), (0..53).collect(), row).unwrap();
            rows.iter().take(3).map(|row| row.get_attr("id").unwrap().as_i64().unwrap()).collect()
        };
        assert_eq!(ids(&[("sort", "size"), ("order", "asc")]), [30, 1, 31]);
        assert_eq!(ids(&[("sort", "size"), ("order", "asc"), ("page", "2")]), [28, 29, 0]);
        assert_eq!(ids(&[("sort", "size")]), [29, 28, 27]);
        assert_eq!(ids(&[("sort", "size"), ("order", "desc"), ("page", "2")]), [31, 30, 0]);
        assert_eq!(ids(&[("sort", "other")]), [0, 1, 2]);
    }

    #[test]
    fn pages_are_clamped_and_links_keep_the_filter() {
        let select = |page: &str, total: usize| {
            let mut items: Vec<usize> = (1..=total).collect();
            let request = Request::with_params(&[("q", "a b"), ("page", page), (NOTICE, "done")]);
            let pager = paginate(&request, &mut items).unwrap();
            assert_eq!((items.first().unwrap_or(&0), items.last().unwrap_or(&0)), (&pager.first, &pager.last));
            (pager.first, pager.last, pager.previous, pager.next)
        };
        assert_eq!(select("0", 120), (1, 50, None, Some("?q=a%20b&page=2".into())));
        assert_eq!(select("99", 120), (101, 120, Some("?q=a%20b&page=2".into()), None));
        assert_eq!(select("", 0), (0, 0, None, None));
    }
}
