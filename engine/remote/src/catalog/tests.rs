//! Catalogs against a faulty store.
