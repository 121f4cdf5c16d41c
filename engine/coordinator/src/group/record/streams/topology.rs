//! `StreamsGroupTopologyValue`.

use std::sync::Arc;

use bytes::{BufMut, BytesMut};

use crate::big_endian::{DecodeError, Reader, put_list, put_string, put_tagged};
use crate::group::record::consumer::Value;
use crate::group::tasks::{Copartition, InternalTopic, Pairs, Subtopology, Topology};

impl Value for Topology {
    fn put(&self, out: &mut BytesMut) {
        out.put_i32(self.epoch);
        put_list(out, self.subtopologies(), put_subtopology);
        put_tagged(out, &[]);
    }

    fn read(value: &mut Reader<'_>) -> Result<Topology, DecodeError> {
        let topology = Topology::new(value.i32()?, value.list(subtopology)?);
        value.no_tagged()?;
        Ok(topology)
    }
}

fn put_subtopology(out: &mut BytesMut, subtopology: &Subtopology) {
    let put_name = |out: &mut BytesMut, name: &Arc<str>| put_string(out, name);
    put_string(out, &subtopology.id);
    put_list(out, &subtopology.sources, put_name);
    put_list(out, &subtopology.source_patterns, put_name);
    put_list(out, &subtopology.changelogs, put_topic);
    put_list(out, &subtopology.repartition_sinks, put_name);
    put_list(out, &subtopology.repartition_sources, put_topic);
    put_list(out, &subtopology.copartitions, |out, group| {
        for indexes in [&group.sources, &group.source_patterns, &group.repartition_sources] {
            put_list(out, indexes, |out, index| out.put_i16(*index));
        }
        put_tagged(out, &[]);
    });
    put_tagged(out, &[]);
}

fn subtopology(value: &mut Reader<'_>) -> Result<Subtopology, DecodeError> {
    let subtopology = Subtopology {
        id: name(value)?,
        sources: value.list(name)?,
        source_patterns: value.list(name)?,
        changelogs: value.list(topic)?,
        repartition_sinks: value.list(name)?,
        repartition_sources: value.list(topic)?,
        copartitions: value.list(copartition)?,
    };
    value.no_tagged()?;
    Ok(subtopology)
}

fn copartition(value: &mut Reader<'_>) -> Result<Copartition, DecodeError> {
    let group = Copartition {
        sources: value.list(Reader::i16)?,
        source_patterns: value.list(Reader::i16)?,
        repartition_sources: value.list(Reader::i16)?,
    };
    value.no_tagged()?;
    Ok(group)
}

fn name(value: &mut Reader<'_>) -> Result<Arc<str>, DecodeError> {
    value.string().map(Arc::from)
}

fn put_topic(out: &mut BytesMut, topic: &InternalTopic) {
    put_string(out, &topic.name);
    out.put_i32(topic.partitions);
    out.put_i16(topic.replication_factor);
    put_pairs(out, &topic.configs);
    put_tagged(out, &[]);
}

fn topic(value: &mut Reader<'_>) -> Result<InternalTopic, DecodeError> {
    let topic = InternalTopic {
        name: name(value)?,
        partitions: value.i32()?,
        replication_factor: value.i16()?,
        configs: pairs(value)?.unwrap_or_default(),
    };
    value.no_tagged()?;
    Ok(topic)
}

pub(super) fn put_pairs(out: &mut BytesMut, pairs: &Pairs) {
    put_list(out, &pairs.iter().collect::<Vec<_>>(), |out, (key, value)| {
        put_string(out, key);
        put_string(out, value);
        put_tagged(out, &[]);
    });
}

pub(super) fn pairs(value: &mut Reader<'_>) -> Result<Option<Pairs>, DecodeError> {
    let pairs = value.nullable_list(|value| {
        let pair = (name(value)?, name(value)?);
        value.no_tagged()?;
        Ok(pair)
    })?;
    Ok(pairs.map(Pairs::from_iter))
}
