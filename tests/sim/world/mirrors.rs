//! Without faults, each mirrored topic is sealed, written to, and compared with its source.

use super::{Halt, Step, World, broken};

/// Microseconds that one topic may take.
const PATIENCE: u64 = 60_000_000;

impl World {
    pub(super) fn verify_mirrors(&mut self) -> Step<()> {
        let count = self.workload.mirrors.as_ref().map_or(0, |mirrors| mirrors.all.len());
        (0..count).try_for_each(|index| self.verify_mirror(index))
    }

    fn verify_mirror(&mut self, index: usize) -> Step<()> {
        if !self.model.is_there(self.workload.mirrors().all[index].partition) {
            return Ok(());
        }
        let until = self.env.now + PATIENCE;
        while self.env.now < until {
            let (now, mirrors) = (self.node.time(&self.env), self.workload.mirrors());
            let seal = mirrors.seal(index, &self.model.image());
            let request =
                seal.unwrap_or_else(|| mirrors.all[index].next_final(now.wall, now.instant));
            let answer = self.ask(request)?;
            if self.workload.mirrors().on_answer(index, answer).map_err(Halt::Broken)? {
                return Ok(());
            }
            self.pass(10_000)?;
        }
        broken(format!("M4: no end for {:?}", self.workload.mirrors().all[index]))
    }
}
