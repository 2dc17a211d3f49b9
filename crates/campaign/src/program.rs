//! The program under test: its instrumented statements, linked files and inputs.

pub mod call_sites;
pub mod context;
pub mod embedded_suppressions;
pub mod exemptions;
pub mod explored_input;
pub mod footprint;
pub mod hash;
pub mod hidden_barriers;
pub mod input;
pub mod linked_files;
pub mod output_files;
pub mod site_index;
pub mod statement;
mod statement_table;
pub mod stdin;
pub mod symbolisers;
pub mod user_lines;
pub mod withheld;
