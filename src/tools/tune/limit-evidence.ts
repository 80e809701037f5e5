/** Measures where the time goes while one server is under the full load. */
import { setTimeout as pause } from 'node:timers/promises';
import { coreUseMeter } from '../../env/idle-cores.ts';
import { COMMANDS } from '../../features/list.ts';
import { renewData, type TestBed } from './comparison.ts';
import type { Evidence } from './limit.ts';
import { askInfo, type InfoFields, withLink } from './server-questions.ts';
import type { TrialSettings } from './trial-settings.ts';
import { sumOf, type Workload } from './workload.ts';

/** INFO at one moment. `ms` is monotonic. */
interface Reading {
  readonly ms: number;
  readonly info: InfoFields;
}

/** The part of the time in which the server compiles its code and spreads the connections. */
const WARM_SHARE = 0.5;
/** Both readings are taken under load, because workers report some figures only ten times a second. */
const READ_SHARE = 0.45;

const shareOf = (part: number, whole: number) => (whole > 0 ? Math.min(1, part / whole) : 0);

/** Returns the part of the evidence that follows from two readings of a server with this many clients. */
export function serverEvidence(before: Reading, after: Reading, clients: number) {
  const micros = 1000 * (after.ms - before.ms);
  const grown = (field: string, pattern = /(.+)/) => {
    const [from, to] = [before, after].map(({ info }) => Number(pattern.exec(info.get(field) ?? '')?.[1] ?? 0));
    return to - from;
  };
  const shards = [...after.info.keys()].filter((name) => /^shard\d+$/.test(name));
  const shardMicros = shards.map((name) => grown(name, /busy_usec=(\d+)/));
  return {
    serverCores: (1e6 * (grown('used_cpu_sys') + grown('used_cpu_user'))) / micros,
    syncing: shareOf(grown('aof_fsync_usec'), micros),
    spinning: shareOf(grown('latch_spin_usec'), grown('eventloop_duration_sum')),
    parked: shareOf(grown('latch_wait_usec'), clients * micros),
    hottestShare: shareOf(Math.max(...shardMicros), sumOf(shardMicros)),
    hottestBusy: shareOf(Math.max(...shardMicros), micros),
    commandsPerHold: grown('latch_commands') / Math.max(1, grown('latch_holds')),
  };
}

function writeShare({ mix }: Workload): number {
  const writes = Object.entries(mix).filter(([name]) => COMMANDS.byName(name)!.isWrite);
  return sumOf(writes.map(([, weight]) => weight)) / sumOf(Object.values(mix));
}

/** Starts a server with these settings, and loads it for about `ms`. */
export async function measureEvidence(bed: TestBed, settings: TrialSettings, ms: number): Promise<Evidence> {
  const { servers, generator, workload } = bed;
  try {
    const target = await servers.start(settings);
    await renewData(target, workload);
    const watching = withLink(target, async (link) => {
      const read = async () => ({ info: await askInfo(link, 'all'), ms: performance.now() });
      const coreUse = coreUseMeter();
      await pause(WARM_SHARE * ms);
      const before = await read();
      coreUse(before.ms);
      await pause(READ_SHARE * ms);
      const after = await read();
      return { ...serverEvidence(before, after, workload.clients), idleCores: coreUse(after.ms).idle };
    });
    const [run, seen] = await Promise.all([generator.measure(target, workload, ms, WARM_SHARE * ms), watching]);
    const { clients, pipeline } = workload;
    return { ...settings, ...seen, clients, pipeline, writes: writeShare(workload), generatorBusy: run.generatorBusy };
  } finally {
    await servers.stopAll();
  }
}
