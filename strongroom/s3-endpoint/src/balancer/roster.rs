//! The gateways of a store: which one gets a request, which are probed, and when a request is given up. This module does
//! no I/O, and reads no clock.
//!
//! A gateway that is alone gets every request and no probe. With several, a request goes to the best of them even if all
//! were left, so the roster never fails a request by itself.

use super::health::{Event, Health, Need, Probe, State};
use super::nearness::{Nearness, Timed};
use messages::near::GatewayId;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

pub(super) const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const LOOKUP_INTERVAL: Duration = Duration::from_secs(30);
/// The same while no gateway is up, since all may have moved.
const URGENT_LOOKUP_INTERVAL: Duration = Duration::from_secs(2);
/// Older addresses may belong to somebody else by now, so requests wait for the lookup.
const MAX_ADDRESS_AGE: Duration = Duration::from_secs(60);
/// Further addresses of a name are not used.
const MAX_ADDRESSES: usize = 64;

/// The way to one gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Route {
    /// The place of its URL in the user's list.
    pub(super) endpoint: usize,
    /// `None`: wherever the URL leads.
    pub(super) address: Option<SocketAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    Use(Route),
    /// A lookup or a probe will soon show a better gateway, or that there is none.
    Wait,
    AllTried,
}

/// What the caller must begin now.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Errands {
    /// Places in the user's list.
    pub(super) lookups: Vec<usize>,
    pub(super) probes: Vec<Route>,
}

pub(super) struct Roster {
    /// One for each endpoint. `None`: it is never looked up.
    names: Vec<Option<Name>>,
    members: Vec<Member>,
    requests: u64,
    /// Some stores end the connection after every probe. There, `Connection: close` is no sign of draining.
    keeps_connections: bool,
}

#[derive(Default)]
struct Name {
    lookup_began: Option<Instant>,
    is_running: bool,
    has_addresses: bool,
}

struct Member {
    route: Route,
    health: Health,
    nearness: Nearness,
    /// False once its name has other addresses. It then stays until its requests have ended.
    is_listed: bool,
    /// Its address is not of the family that the system prefers. It is usually a second address of a gateway, and a policy
    /// on source addresses may not know the client by that family.
    is_spare: bool,
    last_request: u64,
}

impl Roster {
    /// For each endpoint, whether its name is to be looked up.
    pub(super) fn new(are_names: &[bool], now: Instant) -> Self {
        let names = are_names.iter().map(|is_name| is_name.then(Name::default));
        let mut roster = Self {
            names: names.collect(),
            members: Vec::new(),
            requests: 0,
            keeps_connections: false,
        };
        for endpoint in (0..are_names.len()).filter(|at| !are_names[*at]) {
            roster.list(endpoint, &[None], now);
        }
        roster
    }

    /// Call this before [`Self::choose`], and regularly while a request waits.
    pub(super) fn errands(&mut self, now: Instant) -> Errands {
        self.members
            .retain(|it| it.is_listed || it.health.load() > 0);
        let (mut errands, is_alone) = (Errands::default(), self.is_alone());
        let is_up = |it: &Member| it.is_listed && it.health.state() == State::Up;
        let is_stuck = |it: &Member| it.health.state() == State::Hung && it.health.load() > 0;
        let need = Need {
            any: !is_alone && !self.members.iter().any(is_up),
            witness: self.members.iter().any(is_stuck),
        };
        for (endpoint, name) in self.names.iter_mut().enumerate() {
            if let Some(name) = name
                && name.begin_lookup(need.any, now)
            {
                errands.lookups.push(endpoint);
            }
        }
        for member in self.members.iter_mut().filter(|_| !is_alone) {
            member.health.forget_if_stale(now);
            if is_current(&self.names, member.route) && member.health.begin_probe(need, now) {
                errands.probes.push(member.route);
            }
        }
        errands
    }

    /// Gives a request to the gateway with the fewest, and takes turns among equals. It counts until [`Self::release`].
    pub(super) fn choose(&mut self, tried: &[Route], now: Instant) -> Choice {
        let (is_alone, names) = (self.is_alone(), &self.names);
        let awaits_lookup = names.iter().flatten().any(|name| !name.has_addresses);
        let best = self
            .members
            .iter_mut()
            .filter(|it| it.is_listed && is_current(names, it.route) && !tried.contains(&it.route))
            .min_by_key(|it| {
                let is_slow = it.nearness.is_slow(now);
                (it.rank(), is_slow, it.health.load(), it.last_request)
            });
        let Some(best) = best else {
            return match awaits_lookup {
                true => Choice::Wait,
                false => Choice::AllTried,
            };
        };
        let state = best.health.state();
        if !is_alone && (state == State::Unknown || (state > State::Unknown && awaits_lookup)) {
            return Choice::Wait;
        }
        self.requests += 1;
        best.last_request = self.requests;
        best.health.begin_request(now);
        Choice::Use(best.route)
    }

    /// The gateways that near reads may ask now, in the order of their ids.
    pub(super) fn near_gateways(&self, now: Instant) -> Vec<(GatewayId, Route)> {
        let is_usable = |it: &&Member| {
            matches!(it.health.state(), State::Up | State::Unknown)
                && it.is_listed
                && !it.is_spare
                && is_current(&self.names, it.route)
        };
        let usable = self.members.iter().filter(is_usable);
        let usable = usable.filter_map(|it| Some((it.nearness.id(now)?, it.route)));
        let mut usable = Vec::from_iter(usable.filter(|_| !self.is_alone()));
        usable.sort_by_key(|(id, _)| *id);
        usable
    }

    /// As [`Self::choose`], if this gateway may be asked.
    pub(super) fn choose_near(&mut self, id: GatewayId, now: Instant) -> Option<Route> {
        let (_, route) = self.near_gateways(now).into_iter().find(|it| it.0 == id)?;
        self.member(route)?.health.begin_request(now);
        Some(route)
    }

    pub(super) fn note_id(&mut self, route: Route, id: Option<GatewayId>, now: Instant) {
        if let Some(member) = self.member(route) {
            member.nearness.note_id(id, now);
        }
    }

    pub(super) fn note_detour(&mut self, response: Timed, now: Instant) {
        for member in &mut self.members {
            member.nearness.note_detour(response, now);
        }
    }

    /// A near response has ended.
    pub(super) fn note_pace(&mut self, route: Route, response: Timed, now: Instant) {
        let others = self.members.iter().filter(|it| it.route != route);
        let others = others.filter_map(|it| it.nearness.pace(now)).collect();
        if let Some(member) = self.member(route) {
            member.nearness.note_response(response, others, now);
        }
    }

    pub(super) fn release(&mut self, route: Route) {
        if let Some(member) = self.member(route) {
            member.health.end_request();
        }
    }

    /// Whether the requests on a gateway are given up: it is hung, and another one answers.
    pub(super) fn gives_up(&self, route: Route, now: Instant) -> bool {
        let is_hung = |it: &Member| it.route == route && it.health.state() == State::Hung;
        let is_witness = |it: &Member| it.is_listed && it.health.is_witness(now);
        self.members.iter().any(is_hung) && self.members.iter().any(is_witness)
    }

    pub(super) fn has(&self, route: Route) -> bool {
        self.members.iter().any(|it| it.route == route)
    }

    pub(super) fn note(&mut self, route: Route, event: Event, now: Instant) {
        self.keeps_connections |= event == Event::Probed(Probe::Answered);
        let event = match (event, self.keeps_connections) {
            (Event::Closing, false) => Event::Served,
            (Event::Probed(Probe::Closing), false) => Event::Probed(Probe::Answered),
            _ => event,
        };
        if let Some(member) = self.member(route) {
            member.health.note(event, now);
        }
    }

    /// No addresses: the lookup has failed, and the known ones stay.
    pub(super) fn note_lookup(&mut self, endpoint: usize, found: &[SocketAddr], now: Instant) {
        if let Some(name) = &mut self.names[endpoint] {
            (name.is_running, name.has_addresses) = (false, true);
        }
        let is_known = self.members.iter().any(|it| it.route.endpoint == endpoint);
        let addresses: Vec<_> = match found {
            [] if is_known => return,
            // Requests then look the name up themselves, and report why that fails.
            [] => vec![None],
            [_] if self.names.len() == 1 => vec![None],
            _ => Vec::from_iter(found.iter().take(MAX_ADDRESSES).copied().map(Some)),
        };
        self.list(endpoint, &addresses, now);
    }

    fn list(&mut self, endpoint: usize, addresses: &[Option<SocketAddr>], now: Instant) {
        // A lookup gives the preferred family first.
        let is_ipv4 = |address: Option<SocketAddr>| address.map(|it| it.is_ipv4());
        let preferred = addresses.first().copied().and_then(is_ipv4);
        for member in &mut self.members {
            if member.route.endpoint == endpoint {
                member.is_listed = addresses.contains(&member.route.address);
                member.is_spare = is_ipv4(member.route.address) != preferred;
            }
        }
        for &address in addresses {
            let route = Route { endpoint, address };
            if !self.has(route) {
                self.members.push(Member {
                    route,
                    health: Health::new(now),
                    nearness: Nearness::default(),
                    is_listed: true,
                    is_spare: is_ipv4(address) != preferred,
                    last_request: 0,
                });
            }
        }
    }

    fn is_alone(&self) -> bool {
        self.names.len() == 1 && self.members.len() == 1
    }

    fn member(&mut self, route: Route) -> Option<&mut Member> {
        self.members.iter_mut().find(|it| it.route == route)
    }
}

impl Member {
    /// Requests prefer the lowest. A spare gets them only while no other gateway can be reached.
    fn rank(&self) -> (bool, bool, State) {
        let state = self.health.state();
        (state >= State::Unreachable, self.is_spare, state)
    }
}

impl Name {
    fn begin_lookup(&mut self, is_urgent: bool, now: Instant) -> bool {
        let interval = match (self.is_running, is_urgent) {
            // A lookup that never reports has ended with its runtime.
            (true, _) => 2 * LOOKUP_TIMEOUT,
            (false, true) => URGENT_LOOKUP_INTERVAL,
            (false, false) => LOOKUP_INTERVAL,
        };
        let age = self.lookup_began.map_or(Duration::MAX, |began| now - began);
        if age >= interval {
            self.has_addresses &= age < MAX_ADDRESS_AGE;
            (self.lookup_began, self.is_running) = (Some(now), true);
        }
        age >= interval
    }
}

/// Whether a route does not rest on a lookup that is too old.
fn is_current(names: &[Option<Name>], route: Route) -> bool {
    let name = names[route.endpoint].as_ref();
    route.address.is_none() || name.is_none_or(|name| name.has_addresses)
}

#[cfg(test)]
mod tests;
