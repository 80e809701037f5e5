/**
 * Everything that a seed decides before its run begins. A plan is plain data, so shrinking can remove parts of it.
 * As in swarm testing (Groce et al., 2012), each seed turns most features and faults off: a run with everything on
 * never fills a queue or empties a table.
 */

import { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Payloads, Words } from '../../e2e/fuzz/sample-keys.ts';
import type { CompanionName } from './companions/list.ts';
import { EVENTS, type EventKind, type EventName } from './events.ts';
import { COMPRESSION_THRESHOLDS, drawThresholds, type Thresholds } from './thresholds.ts';
import { TOPOLOGIES, type TopologyName } from './topologies/list.ts';
import { APPLICATIONS } from './workload/applications.ts';
import { withGarbage } from './workload/garbage.ts';
import { drawServerSettings, SERVER_FEATURES } from './workload/settings.ts';
import { CLIENT_FEATURES, UnitGenerator } from './workload/units.ts';
import type { MachineTraits } from './world/machine.ts';
import type { NetworkTraits } from './world/network.ts';
import type { Pace } from './world/scheduler.ts';

/** Settings in the format of CONFIG SET. */
export type Settings = Readonly<Record<string, string>>;
export type Feature = (typeof SERVER_FEATURES)[number] | (typeof CLIENT_FEATURES)[number] | CompanionName;

/** Commands that succeed or fail together: one command, a transaction or a script. */
export interface Unit {
  /** What the client sends. */
  readonly commands: readonly Words[];
  /** The commands whose handlers run: those between MULTI and EXEC, or those that the script calls. */
  readonly lines: readonly Words[];
  /** For each line, the command that contains its name and the position of the name. */
  readonly names: readonly (readonly [command: number, word: number])[];
  /** The index of the command whose reply is the unit's result. */
  readonly resultAt: number;
  /** A key of the unit, by which a cluster client routes it. */
  readonly key?: string;
  /** True under CLIENT ONCE, so that the client may send the unit again. */
  readonly isOnce?: true;
  /** True if the unit need not behave like its commands on the twin. */
  readonly hasOwnRules?: true;
}

export interface ClientPlan {
  readonly db: number;
  readonly resp: 2 | 3;
  /** The client closes its connection if a reply takes longer. */
  readonly timeoutMs: number;
  /** Selects the server to which the client connects, where it has a choice. */
  readonly home: number;
  /** True if the client reads from a replica or a follower, where there is one. */
  readonly prefersReplica: boolean;
  /** True if the client holds its requests back while its server is down or stalls, so that few of them are lost. */
  readonly waitsForServer?: boolean;
  /** The commands that begin each connection. */
  readonly greeting: readonly Words[];
}

export type Departure = 'close' | 'half-close' | 'reset' | 'vanish';

export type Step = {
  readonly atMs: number;
} & ( // With `awaitsWork`, the units are sent only when a server next begins background work (workload/bursts.ts).
  | { readonly kind: 'send'; readonly client: number; readonly units: readonly Unit[]; readonly awaitsWork?: true }
  | { readonly kind: 'consume'; readonly client: number; readonly unit: Unit }
  | { readonly kind: 'call'; readonly unit: Unit; readonly rollsBack: boolean }
  | { readonly kind: 'async call'; readonly unit: Unit; readonly abortsAfterMs: number | null }
  | { readonly kind: 'stall'; readonly client: number; readonly ms: number }
  | { readonly kind: 'leave'; readonly client: number; readonly how: Departure }
  | { readonly kind: 'companion'; readonly name: CompanionName; readonly seed: number }
  | { readonly kind: 'operation'; readonly name: string; readonly seed: number }
  | { readonly kind: 'event'; readonly name: EventName; readonly seed: number }
);

/** Load and faults, after which everything is repaired and the oracles run. */
export interface Round {
  readonly steps: readonly Step[];
  /** The time after the last step, in which the servers are left alone with the faults. */
  readonly tailMs: number;
}

export interface Plan {
  readonly seed: number;
  readonly topology: TopologyName;
  /** See HEALTHY. */
  readonly isHealthy: boolean;
  readonly features: readonly Feature[];
  readonly servers: readonly { readonly settings: Settings; readonly traits: MachineTraits }[];
  readonly pace: Pace;
  readonly network: NetworkTraits;
  /** The thresholds that have tiny values in this run. */
  readonly thresholds: Thresholds;
  /** Counters and positions start just below this limit, or at 0. */
  readonly counterLimit: number;
  /** Replaces the product's garbage limit, which no run would reach. */
  readonly garbageLimitBytes: number;
  /** Set for the repetition of a run in which the next overlap could not end (overlaps.ts). */
  readonly maxOverlaps?: number;
  readonly clients: readonly ClientPlan[];
  readonly rounds: readonly Round[];
}

const TOPOLOGY_NAMES = Object.keys(TOPOLOGIES) as TopologyName[];

/** Ranges of delays: while an event begins, while the servers react to the event, and after they have. */
const AFTER_EVENT_MS = [
  [1, 50],
  [1, 1000],
  [1500, 3000],
];

/** These features displace no command and hardly a setting, so they hide little, and half of the seeds have each. */
const FREE_FEATURES: readonly Feature[] = [
  'tiny thresholds',
  'old counters',
  'preemption',
  'contention',
  'overlap',
  'queue workers',
  'long pipelines',
];

/** The prologue of a round has usually run by this time. */
const EARLY_MS = 30;

/** The limit of a round. Several short seeds find more than one long seed. */
const MAX_UNITS = 400;

const kindOf = (name: EventName): EventKind => EVENTS[name];

/**
 * A healthy seed has no fault that stops a server, patient clients and more load. Most of its requests are therefore
 * acknowledged, and they meet each other and the background work.
 */
const HEALTHY = {
  events: [
    'BGSAVE',
    'BGREWRITEAOF',
    'CONFIG SET',
    'move connections',
    'busy latches',
    'slow network',
    'failover',
    'change the shape',
  ] satisfies EventName[],
  features: ['slow snapshots', 'WATCH', 'expiry', 'long pipelines'] satisfies Feature[],
  loadFactor: 3,
};

/** Consecutive seeds take the topologies in turn, and every other turn is healthy. */
export function drawPlan(seed: number, payloads: Payloads): Plan {
  const choice = new SeededChoice(seed);
  const topology = TOPOLOGY_NAMES[seed % TOPOLOGY_NAMES.length];
  const application = choice.one(APPLICATIONS);
  const isHealthy = Math.floor(seed / TOPOLOGY_NAMES.length) % 2 === 1;
  const usualEvents = [...TOPOLOGIES[topology].usualEvents, ...(isHealthy ? HEALTHY : application).events];
  const events = drawEvents(choice, topology, usualEvents).filter(
    (name) => !isHealthy || HEALTHY.events.some((one) => one === name),
  );
  // An embedded server cannot be a member of a group or a node of a cluster.
  const isPossible = (name: Feature): boolean => name !== 'library' || ['single', 'replicas'].includes(topology);
  const needed = events.flatMap((name) => kindOf(name).needs ?? []);
  const wanted = [...application.features, ...needed, ...(isHealthy ? HEALTHY.features : [])];
  const features = drawFeatures(choice, wanted).filter(isPossible);
  // Strings are rarely converted unless the setting changes.
  if (features.includes('string compression') && !isHealthy && events.length > 0)
    events.push('toggle string compression');
  const settings = TOPOLOGIES[topology].configure(choice, () => drawServerSettings(choice, features));
  const isSplit = topology === 'cluster' || Number(settings[0]['raft-regions'] ?? 1) > 1;
  const layout = { isSplit, hasDatabases: topology !== 'cluster', hasReadOnlyServers: topology === 'replicas' };
  const units = new UnitGenerator(choice, payloads, { features, application, isHealthy }, layout);
  const clients = Array.from({ length: choice.between(2, 6) }, (_, i) => units.client(i));
  const consumers = Array.from({ length: units.has('queue workers') ? choice.between(2, 5) : 0 }, (_, home) =>
    units.consumer(home),
  );
  const drawConsumerSteps = (): Step[] =>
    consumers.map((_, i) => ({ atMs: 0, kind: 'consume', client: clients.length + i, unit: units.endlessPop() }));
  return withGarbage({
    seed,
    topology,
    isHealthy,
    features,
    servers: settings.map((one) => ({ settings: one, traits: drawMachine(choice) })),
    pace: { clockReadMs: choice.one([0.0005, 0.002, 0.01]), wakeMs: choice.one([0.02, 0.2, 1]) },
    network: {
      latencyMs: choice.one([0.1, 1, 5]),
      windowBytes: choice.one([2 ** 11, 2 ** 16, 2 ** 22]),
      splitChance: choice.one([0, 0.1, 0.5]),
    },
    thresholds: {
      ...(features.includes('string compression') && COMPRESSION_THRESHOLDS),
      ...(features.includes('tiny thresholds') && drawThresholds(choice)),
    },
    counterLimit: features.includes('old counters') ? choice.one([2 ** 31, 2 ** 32]) : 0,
    clients: [...clients, ...consumers],
    rounds: Array.from({ length: choice.between(1, 2) }, () => ({
      steps: [...drawConsumerSteps(), ...drawSteps(choice, units, clients, events)],
      tailMs: !isHealthy && choice.chance(topology === 'raft' ? 0.7 : 0.1) ? 2200 : 50,
    })),
  });
}

function drawEvents(choice: SeededChoice, topology: TopologyName, usual: readonly EventName[]): EventName[] {
  const share = choice.one([0.1, 0.25, 0.5]);
  return (Object.keys(EVENTS) as EventName[]).flatMap((name) => {
    if (kindOf(name).topologies?.includes(topology) === false) return [];
    // An event that is listed several times is more usual.
    const weight = usual.filter((one) => one === name).length;
    return choice.chance(weight === 0 ? share : 1 - 0.4 ** weight) ? Array(1 + weight).fill(name) : [];
  });
}

function drawFeatures(choice: SeededChoice, wanted: readonly Feature[]): Feature[] {
  const share = choice.one([0.1, 0.2, 0.5]);
  return [...SERVER_FEATURES, ...CLIENT_FEATURES].filter((name) =>
    choice.chance(wanted.includes(name) ? 0.85 : FREE_FEATURES.includes(name) ? 0.5 : share),
  );
}

function drawMachine(choice: SeededChoice): MachineTraits {
  return {
    cores: choice.one([1, 4, 8]),
    syncMs: choice.one([0.3, 2, 15]),
    readAheadBytes: choice.one([2 ** 4, 2 ** 8, 2 ** 20]),
  };
}

/**
 * The steps come in bursts, and most events fall into a burst, so that they meet requests in flight. More requests
 * follow each event, on one of its time scales.
 */
function drawSteps(
  choice: SeededChoice,
  units: UnitGenerator,
  clients: readonly ClientPlan[],
  events: EventName[],
): Step[] {
  const durationMs = choice.one(units.isHealthy ? [300, 700, 1500] : [300, 300, 1500, 1500, 4000]);
  const steps: Step[] = [{ atMs: 0, kind: 'send', client: 0, units: units.prologue(clients[0]) }];
  const bursts = Array.from({ length: choice.between(4, 12) }, () => durationMs * choice.fraction());
  const inBurst = (): number => choice.one(bursts) + 30 * choice.fraction() ** 2;
  const anyTime = (): number => (choice.chance(0.8) ? inBurst() : durationMs * choice.fraction());
  const eventTimes = Array.from({ length: events.length === 0 ? 0 : choice.between(4, 14) }, anyTime);
  const [minMs, maxMs] = units.isHealthy ? AFTER_EVENT_MS[0] : choice.one(AFTER_EVENT_MS);
  const afterEvent = (): number => choice.one(eventTimes) + onAnyScale(choice, minMs, maxMs);
  const sendTime = (): number => (eventTimes.length > 0 && choice.chance(0.4) ? afterEvent() : anyTime());
  const factor = units.isHealthy ? HEALTHY.loadFactor : 1;
  const length = factor * Math.min(choice.between(40, 160), Math.ceil(MAX_UNITS / units.meanPipeline));
  const sends = Array.from({ length }, () => ({ atMs: sendTime(), awaitsWork: choice.chance(0.02) }));
  // An event is the most likely cause of background work.
  for (const atMs of eventTimes) if (choice.chance(factor / 3)) sends.push({ atMs, awaitsWork: true });
  const writers = [...clients.keys()].filter((i) => !clients[i].prefersReplica);
  // Each step aims at what the steps before it have used.
  for (const { atMs, awaitsWork } of sends.sort((a, b) => a.atMs - b.atMs)) {
    const client = choice.one(writers);
    if (awaitsWork) steps.push({ atMs, kind: 'send', client, units: units.burst(clients[client]), awaitsWork });
    else steps.push(...drawClientSteps(choice, units, clients, atMs));
  }
  for (let left = units.has('long pipelines') ? choice.between(2, 4 + factor) : 0; left > 0; left--)
    steps.push({ atMs: sendTime(), kind: 'send', client: choice.one(writers), units: units.longPipeline() });
  for (const atMs of eventTimes)
    steps.push({ atMs, kind: 'event', name: choice.one(events), seed: choice.between(0, 2 ** 30) });
  for (const name of new Set(events.filter((one) => kindOf(one).isEarly)))
    steps.push({ atMs: EARLY_MS, kind: 'event', name, seed: choice.between(0, 2 ** 30) });
  return steps.sort((a, b) => a.atMs - b.atMs);
}

function drawClientSteps(
  choice: SeededChoice,
  units: UnitGenerator,
  clients: readonly ClientPlan[],
  atMs: number,
): Step[] {
  const client = choice.between(0, clients.length - 1);
  if (units.draws('slow readers', 0.05)) return [{ atMs, kind: 'stall', client, ms: choice.one([5, 50, 500]) }];
  if (units.draws('library', 0.1))
    return [{ atMs, kind: 'call', unit: units.libraryCall(), rollsBack: choice.chance(0.3) }];
  if (units.draws('library', 0.1))
    return Array.from({ length: choice.between(1, 4) }, () => {
      const abortsAfterMs = choice.chance(0.7) ? onAnyScale(choice, 0.01, 100) : null;
      return { atMs, kind: 'async call', unit: units.asyncCall(abortsAfterMs !== null), abortsAfterMs };
    });
  const rivals = [...clients.keys()].filter((other) => clients[other].db === clients[client].db);
  if (!clients[client].prefersReplica && units.draws('expiry', 0.05)) {
    const [ttlMs, spreadMs] = [choice.one([3, 20, 150]), choice.one([1, 4])];
    const [setting, uses] = units.contestedExpiry(clients[client], ttlMs, choice.between(3, 8));
    const aroundExpiry = (unit: Unit): Step => ({
      atMs: Math.max(atMs + ttlMs + spreadMs * (2 * choice.fraction() - 1), atMs),
      kind: 'send',
      client: choice.one(rivals),
      units: [unit],
    });
    return [{ atMs, kind: 'send', client, units: setting }, ...uses.map(aroundExpiry)];
  }
  if (units.isHealthy && units.draws('WATCH', 0.08)) {
    const rival = choice.one(rivals);
    const gapMs = onAnyScale(choice, 0.1, 20);
    return units.contestedWatch(clients[client]).map((unit, i) => ({
      atMs: atMs + i * gapMs,
      kind: 'send',
      client: i === 1 ? rival : client,
      units: [unit],
    }));
  }
  const send = { atMs, kind: 'send', client, units: units.pipeline(client, clients[client]) } as const;
  if (!units.draws('departures', units.isHealthy ? 0.01 : 0.08)) return [send];
  const how = choice.one<Departure>(['close', 'close', 'half-close', 'reset', 'vanish']);
  // The outcome of the last pipeline often stays unknown, so it is mostly short.
  const last = choice.chance(0.25) ? send : { ...send, units: send.units.slice(-3) };
  return [last, { atMs: atMs + (choice.chance(0.5) ? 0 : onAnyScale(choice, 0.1, 300)), kind: 'leave', client, how }];
}

/** Draws a number whose logarithm is uniformly distributed. */
function onAnyScale(choice: SeededChoice, min: number, max: number): number {
  return min * (max / min) ** choice.fraction();
}
