/**
 * Everything that a seed decides before its run begins. A plan is plain data, so shrinking can remove parts of it.
 * As in swarm testing (Groce et al., 2012), each seed turns most features and faults off: a run with everything on
 * never fills a queue or empties a table.
 */
import { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Payloads, Words } from '../../e2e/fuzz/sample-keys.ts';
import { EVENTS, type EventName } from './events.ts';
import { drawThresholds } from './thresholds.ts';
import { TOPOLOGIES, type TopologyName } from './topologies/list.ts';
import { drawServerSettings, SERVER_FEATURES } from './workload/settings.ts';
import { CLIENT_FEATURES, UnitGenerator } from './workload/units.ts';
import type { MachineTraits } from './world/machine.ts';
import type { NetworkTraits } from './world/network.ts';
import type { Pace } from './world/scheduler.ts';

/** Settings in the format of CONFIG SET. */
export type Settings = Readonly<Record<string, string>>;
export type Feature = (typeof SERVER_FEATURES)[number] | (typeof CLIENT_FEATURES)[number];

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
  /** True for a transaction that follows a WATCH. */
  readonly watches?: true;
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
  /** The commands that begin each connection. */
  readonly greeting: readonly Words[];
}

export type Departure = 'close' | 'half-close' | 'reset' | 'vanish';

export type Step = { readonly atMs: number } & (
  | { readonly kind: 'send'; readonly client: number; readonly units: readonly Unit[] }
  | { readonly kind: 'call'; readonly unit: Unit; readonly rollsBack: boolean }
  | { readonly kind: 'stall'; readonly client: number; readonly ms: number }
  | { readonly kind: 'leave'; readonly client: number; readonly how: Departure }
  | { readonly kind: 'event'; readonly name: EventName; readonly seed: number }
);

/** Load and faults, after which everything is repaired and the oracles run. */
export interface Round {
  readonly steps: readonly Step[];
}

export interface Plan {
  readonly seed: number;
  readonly topology: TopologyName;
  readonly features: readonly Feature[];
  readonly servers: readonly { readonly settings: Settings; readonly traits: MachineTraits }[];
  readonly pace: Pace;
  readonly network: NetworkTraits;
  /** The constants of the source that have other values in this run. */
  readonly thresholds: Readonly<Record<string, number>>;
  /** Counters and positions start just below this limit, or at 0. */
  readonly counterLimit: number;
  readonly clients: readonly ClientPlan[];
  readonly rounds: readonly Round[];
}

const TOPOLOGY_NAMES = Object.keys(TOPOLOGIES) as TopologyName[];

/** Consecutive seeds take the topologies in turn. */
export function drawPlan(seed: number, payloads: Payloads): Plan {
  const choice = new SeededChoice(seed);
  const topology = TOPOLOGY_NAMES[seed % TOPOLOGY_NAMES.length];
  const share = choice.one([0.15, 0.3, 0.5]);
  const features = [...SERVER_FEATURES, ...CLIENT_FEATURES].filter(() => choice.chance(share));
  const settings = TOPOLOGIES[topology].configure(choice, () => drawServerSettings(choice, features));
  const isSplit = topology === 'cluster' || Number(settings[0]['raft-regions'] ?? 1) > 1;
  const units = new UnitGenerator(choice, payloads, features, { isSplit, hasDatabases: topology !== 'cluster' });
  const clients = Array.from({ length: choice.between(2, 6) }, () => units.client());
  const usable = (Object.keys(EVENTS) as EventName[]).filter(
    (name) => EVENTS[name].topologies?.includes(topology) ?? true,
  );
  const eventShare = choice.one([0.1, 0.25, 0.5]);
  const events = usable.filter((name) => choice.chance(eventShare * (EVENTS[name].topologies?.length === 1 ? 2 : 1)));
  return {
    seed,
    topology,
    features,
    servers: settings.map((one) => ({ settings: one, traits: drawMachine(choice) })),
    pace: { clockReadMs: choice.one([0.0005, 0.002, 0.01]), wakeMs: choice.one([0.02, 0.2, 1]) },
    network: {
      latencyMs: choice.one([0.1, 1, 5]),
      windowBytes: choice.one([2 ** 11, 2 ** 16, 2 ** 22]),
      splitChance: choice.one([0, 0.1, 0.5]),
    },
    thresholds: features.includes('tiny thresholds') ? drawThresholds(choice) : {},
    counterLimit: features.includes('old counters') ? choice.one([2 ** 31, 2 ** 32]) : 0,
    clients,
    rounds: Array.from({ length: choice.between(1, 2) }, () => drawRound(choice, units, clients, events)),
  };
}

function drawMachine(choice: SeededChoice): MachineTraits {
  return {
    cores: choice.one([1, 4, 8]),
    syncMs: choice.one([0.3, 2, 15]),
    readAheadBytes: choice.one([2 ** 8, 2 ** 20]),
  };
}

/** The steps come in bursts, and most events fall into a burst, so that they meet requests in flight. */
function drawRound(
  choice: SeededChoice,
  units: UnitGenerator,
  clients: readonly ClientPlan[],
  events: EventName[],
): Round {
  const durationMs = choice.one([300, 1500, 1500, 4000, 10_000]);
  const steps: Step[] = units.prologue().map((list) => ({ atMs: 0, kind: 'send', client: 0, units: list }));
  const bursts = Array.from({ length: choice.between(4, 12) }, () => durationMs * choice.fraction());
  const inBurst = (): number => Math.round(10 * (choice.one(bursts) + 30 * choice.fraction() ** 2)) / 10;
  const anyTime = (): number => (choice.chance(0.8) ? inBurst() : Math.round(durationMs * choice.fraction()));
  const sends = Array.from({ length: choice.between(40, 160) }, anyTime).sort((a, b) => a - b);
  for (const atMs of sends) {
    const client = choice.between(0, clients.length - 1);
    if (units.has('departures') && choice.chance(0.08))
      steps.push({ atMs, kind: 'leave', client, how: choice.one(['close', 'close', 'half-close', 'reset', 'vanish']) });
    else if (units.has('slow readers') && choice.chance(0.05))
      steps.push({ atMs, kind: 'stall', client, ms: choice.one([5, 50, 500]) });
    else if (units.has('library') && choice.chance(0.3))
      steps.push({ atMs, kind: 'call', unit: units.libraryCall(), rollsBack: choice.chance(0.3) });
    else steps.push({ atMs, kind: 'send', client, units: units.pipeline(client, clients[client]) });
  }
  for (let left = events.length === 0 ? 0 : choice.between(3, 14); left > 0; left--)
    steps.push({ atMs: anyTime(), kind: 'event', name: choice.one(events), seed: choice.between(0, 2 ** 30) });
  return { steps: steps.sort((a, b) => a.atMs - b.atMs) };
}
