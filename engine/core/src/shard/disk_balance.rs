//! Connects the balancer of disks, on shard 0, to the broker's reports and to the owners of logs.

use crate::autopilot::disks::{self, DiskBalancer, Facts, Order, Output};
use crate::autopilot::history::Source;
use crate::autopilot::report::Report;
use crate::autopilot::settings::{Mode, Settings};
use crate::id::DirectoryIndex;
use crate::io::context::Context;
use crate::io::effect::Notice;
use crate::io::message::{METADATA_SHARD, Message};
use crate::io::moving::DiskBalance;
use crate::io::setup::ShardSetup;
use crate::metadata::record::DirectoryId;
use crate::settings::cluster::has_corelog_controllers;
use crate::shard::Shard;

/// The balancer, and what only the settings know of the directories.
#[derive(Debug)]
pub(super) struct Disks {
    balancer: DiskBalancer,
    paths: Vec<String>,
    cordoned: Vec<DirectoryId>,
}

impl Disks {
    pub(super) fn new(setup: &ShardSetup) -> Disks {
        let (paths, cordoned) = (setup.paths.clone(), setup.cordoned.clone());
        Disks { balancer: DiskBalancer::default(), paths, cordoned }
    }

    fn cordoned(&self, cx: &Context<'_>) -> Vec<DirectoryId> {
        cx.placement.cordoned(cx.placement.image(), &self.paths, &self.cordoned)
    }
}

impl Shard {
    /// Runs on shard 0, once a round.
    pub(super) fn balance_disks(&mut self, report: &Report, cx: &mut Context<'_>) {
        let crowded = disks::crowded(report, &self.disks.cordoned(cx));
        self.controller.iter_mut().for_each(|controller| controller.set_crowded(crowded.clone()));
        self.lifecycle.iter_mut().for_each(|lifecycle| lifecycle.set_crowded(crowded.clone()));
        if !cx.is_fenced {
            self.step_balancer(|balancer, facts| balancer.on_report(report, facts), cx);
        }
    }

    pub(super) fn on_disk_balance(&mut self, message: DiskBalance, cx: &mut Context<'_>) {
        match message {
            DiskBalance::Order(Order::Move { partition, to, is_urgent }) => {
                let to = cx.placement.directories().iter().position(|id| *id == to);
                let to = DirectoryIndex(to.expect("a report has only directories in use") as u16);
                let slot = self.partitions.slot(partition).ok_or("it is changing its shard");
                let storage = self.partitions.storage_mut();
                if let Err(why) = slot.and_then(|slot| storage.order_move((slot, to), is_urgent)) {
                    let ended = DiskBalance::Ended(Some(why.to_owned()));
                    cx.send(METADATA_SHARD, Message::DiskBalance(ended));
                }
            }
            DiskBalance::Order(Order::Cancel(_)) => {
                self.partitions.storage_mut().cancel_ordered_move()
            }
            DiskBalance::Ended(failure) => {
                self.step_balancer(
                    |balancer, facts| balancer.on_ended(failure.as_deref(), facts),
                    cx,
                );
            }
            DiskBalance::Requested(all) => {
                all.into_iter().for_each(|partition| self.disks.balancer.on_request(partition));
            }
        }
    }

    fn step_balancer(
        &mut self,
        step: impl FnOnce(&mut DiskBalancer, &Facts<'_>) -> Output,
        cx: &mut Context<'_>,
    ) {
        let (image, storage) = (cx.placement.image(), self.partitions.storage());
        let mut settings = Settings::of(image);
        let may_act =
            (!self.is_clustered || has_corelog_controllers(image)) && storage.is_working();
        if settings.mode == Mode::On && !may_act {
            settings.mode = Mode::Advise;
        }
        let facts = Facts {
            now: cx.now.wall,
            settings,
            placement: &cx.placement,
            paths: &self.disks.paths,
            cordoned: &self.disks.cordoned(cx),
            is_moving: storage.has_movers(),
        };
        let Output { order, lines, news } = step(&mut self.disks.balancer, &facts);
        self.reporter.history_mut().update(Source::Disks, lines);
        news.into_iter().for_each(|line| cx.notice(Notice::Disks(line)));
        if let Some(order @ (Order::Move { partition, .. } | Order::Cancel(partition))) = order {
            cx.send(cx.route(partition), Message::DiskBalance(DiskBalance::Order(order)));
        }
    }
}
