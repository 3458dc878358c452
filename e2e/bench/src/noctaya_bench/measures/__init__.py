"""The measures of docs/reference/benchmark.md, by what is measured."""
