package fencesql

// Table is the name of the table that [Dialect.Schema] creates.
//
// Deprecated: The name can't be changed, so write fencekv_fences in your statements.
const Table = "fencekv_fences"
