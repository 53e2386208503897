//! Changes that the operator holds back.

mod cluster;
