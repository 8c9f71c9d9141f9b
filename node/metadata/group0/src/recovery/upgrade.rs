//! The upgrade from a single voter to a replicated group 0. Pure.

use super::markers::UpgradeState;
use super::message::MemberReport;
use super::survey::Survey;

/// What a node does next in the upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UpgradeStep {
    /// These nodes have yet to do that.
    Wait(String, &'static str),
    /// It stores this state.
    Enter(UpgradeState),
}

/// The next step of the node that reports `own`, which is before the upgrade or synchronizes.
#[must_use]
pub fn next_upgrade_step(own: &MemberReport, survey: &Survey) -> UpgradeStep {
    let is_in = |one: &MemberReport, state| one.group == own.group && one.state == state;
    // That one has seen everybody in `synchronize`, and may have made new changes since.
    if survey
        .reports
        .values()
        .any(|one| is_in(one, UpgradeState::PostRaft))
    {
        return UpgradeStep::Enter(UpgradeState::PostRaft);
    }
    let require = |what, holds: &dyn Fn(&MemberReport) -> bool| {
        let lagging = survey.names(|_, one| !one.is_some_and(holds));
        lagging.map(|names| UpgradeStep::Wait(names, what))
    };
    require("respond", &|_| true).unwrap_or_else(|| {
        if own.state == UpgradeState::Synchronize {
            require("enter synchronize", &|one| {
                is_in(one, UpgradeState::Synchronize)
            })
            .or_else(|| require("have the same schema", &|one| one.tables == own.tables))
            .unwrap_or(UpgradeStep::Enter(UpgradeState::PostRaft))
        } else {
            require("restart with consistent_cluster_management", &|one| {
                one.may_upgrade
            })
            .or_else(|| {
                require("join group 0", &|one| {
                    one.group == own.group && one.state != UpgradeState::Recovery
                })
            })
            .unwrap_or(UpgradeStep::Enter(UpgradeState::Synchronize))
        }
    })
}
