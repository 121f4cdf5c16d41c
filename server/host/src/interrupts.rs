//! The interrupts of disks and network interfaces, and the cores that handle them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::block::Disk;
use crate::host::Host;

/// Parts of the names of interrupts that carry no data.
const CONTROL_NAMES: [&str; 6] = ["config", "event", "async", "mgmnt", "misc", "mbx"];

/// The interrupt of one queue of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interrupt {
    /// Its number, which may differ after a reboot.
    pub number: u32,
    /// The cores that handle it; empty if unknown.
    pub cores: Vec<u16>,
}

impl Interrupt {
    /// The file that sets its cores.
    #[must_use]
    pub fn affinity_file(&self) -> PathBuf {
        format!("/proc/irq/{}/smp_affinity_list", self.number).into()
    }
}

/// A network interface that has hardware and is not down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkInterface {
    /// Such as `eth0`.
    pub name: String,
    /// The NUMA node of its device.
    pub numa_node: Option<u16>,
    /// The interrupts of its queues.
    pub interrupts: Vec<Interrupt>,
}

impl Host {
    /// The interrupts of a disk's I/O queues.
    #[must_use]
    pub fn disk_interrupts(&self, disk: &Disk) -> Vec<Interrupt> {
        let names = self.interrupt_names();
        disk.paths.iter().flat_map(|path| self.queue_interrupts(path, &names)).collect()
    }

    /// The interfaces of this network namespace, without virtual ones such as bridges and veth.
    #[must_use]
    pub fn network_interfaces(&self) -> Vec<NetworkInterface> {
        let names = self.interrupt_names();
        let interfaces = self.names("/sys/class/net").into_iter().filter_map(|name| {
            let path = self.resolve(format!("/sys/class/net/{name}"))?;
            let is_down = self.read(path.join("operstate")).as_deref() == Some("down");
            (!is_down && !path.starts_with("/sys/devices/virtual")).then(|| NetworkInterface {
                name,
                numa_node: self.numa_node_of_device(&path),
                interrupts: self.queue_interrupts(&path, &names),
            })
        });
        interfaces.collect()
    }

    /// The name of each interrupt that has a handler.
    fn interrupt_names(&self) -> BTreeMap<u32, String> {
        let table = self.read("/proc/interrupts").unwrap_or_default();
        let rows = table.lines().filter_map(|line| {
            let (number, rest) = line.split_once(':')?;
            Some((number.trim().parse().ok()?, rest.split_whitespace().next_back()?.to_owned()))
        });
        rows.collect()
    }

    fn queue_interrupts(&self, device: &Path, names: &BTreeMap<u32, String>) -> Vec<Interrupt> {
        // The nearest bus device: a bridge further up has interrupts of its own.
        let numbers = device.ancestors().find_map(|parent| {
            let vectors = self.names(parent.join("msi_irqs"));
            if vectors.is_empty() {
                Some(vec![self.read(parent.join("irq"))?])
            } else {
                Some(vectors)
            }
        });
        let mut numbers: Vec<u32> =
            numbers.iter().flatten().filter_map(|number| number.parse().ok()).collect();
        numbers.retain(|number| *number != 0 && names.contains_key(number));
        numbers.sort_unstable();
        // A device with a single vector uses it for everything.
        if numbers.len() > 1 {
            numbers.retain(|number| !is_control(&names[number]));
        }
        numbers.into_iter().map(|number| self.interrupt(number)).collect()
    }

    fn interrupt(&self, number: u32) -> Interrupt {
        let cores = |file| self.cores_in(format!("/proc/irq/{number}/{file}"));
        let cores = match cores("smp_affinity_list") {
            // The effective affinity follows a change only with the next interrupt.
            Some(one) if one.len() == 1 => Some(one),
            several => cores("effective_affinity_list").or(several),
        };
        Interrupt { number, cores: cores.unwrap_or_default() }
    }
}

fn is_control(name: &str) -> bool {
    let is_admin_queue = name.starts_with("nvme") && name.ends_with("q0");
    is_admin_queue || CONTROL_NAMES.iter().any(|part| name.contains(part))
}
