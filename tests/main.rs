//! Black-box tests: they start the `messina` program, and use only CQL, REST, signals and files.

mod cluster;
mod crash;
mod golden;
mod oracle;

mod drivers {
    //! The other drivers are run by `tests/drivers/run`.

    pub(crate) mod rust;
}
