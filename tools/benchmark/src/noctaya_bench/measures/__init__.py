"""The measures of docs/internals/benchmark.md, by what is measured."""
