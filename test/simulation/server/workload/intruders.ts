/** Clients that aim at the keys of a stopped worker's requests (overlaps.ts). Other clients would rarely meet them. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Request } from '../history.ts';
import { isBlocking } from '../oracles/requests.ts';
import type { Unit } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';
import type { Client } from './client.ts';
import { PATIENT_MS, single } from './units.ts';

/** The limits of a run, and of one pipeline. */
const MAX_UNITS = 300;
const MAX_PIPELINE = 6;
/** The requests that a stopped worker is running are among this many of the last ones. */
const RECENT_REQUESTS = 100;
const KEY = /^(plain|cache):[^*]+$/;

export class Intruders {
  private readonly run: Run;
  private readonly choice: SeededChoice;
  /** Two clients for each server and database, so that one is likely to be served by another worker. */
  private readonly pairs = new Map<string, Client[]>();
  private unitsLeft = MAX_UNITS;

  constructor(run: Run, choice: SeededChoice) {
    this.run = run;
    this.choice = choice;
  }

  /** Aims at the unanswered requests of one connection, which is that of `running` if that is known. */
  aimAt(server: Server, running: Request | null): void {
    const { choice, run } = this;
    const pending = run.history.requests
      .slice(-RECENT_REQUESTS)
      .filter((one) => one.replies === null && one.endpoint?.peer.machine === server.ip && isRepeatable(one));
    if (pending.length === 0) return;
    const { endpoint } = running ?? choice.one(pending);
    const targets = pending.filter((one) => one.endpoint === endpoint && one.id >= (running?.id ?? 0));
    if (targets.length === 0) return;
    for (const client of this.pairOf(server, targets[0].db)) {
      if (this.unitsLeft <= 0 || client.waiting.length > 0 || !run.isUnderLoad) continue;
      const units = choice.chance(0.25)
        ? this.sortedBatch()
        : this.unitsFor(targets).slice(0, choice.between(1, MAX_PIPELINE));
      this.unitsLeft -= units.length;
      client.send(units);
    }
  }

  /** Returns writes to several shards. Sorted batches are rare otherwise, and the next overlap can aim at this one. */
  private sortedBatch(): Unit[] {
    return [...'abcdab'].map((tag) => single(['RPUSH', `plain:intruded{${tag}}`, String(this.unitsLeft)]));
  }

  /** Writes the watched keys, and then either repeats the requests or reads their keys. */
  private unitsFor(targets: readonly Request[]): Unit[] {
    const watched = targets.flatMap(({ watches }) => watches.map(({ unit }) => unit.commands[0][1]));
    const writes = watched.map((key) => single(key.includes('counter') ? ['INCRBY', key, '1'] : ['DEL', key]));
    const units = targets.map(({ unit }) => unit);
    if (this.choice.chance(0.6)) return [...writes, ...units];
    const keys = new Set(units.flatMap(({ lines }) => lines.flat().filter((word) => KEY.test(word))));
    return [...writes, ...[...keys].map((key) => single(['PEXPIRETIME', key]))];
  }

  private pairOf(server: Server, db: number): Client[] {
    const { run, pairs } = this;
    const home = run.servers.indexOf(server);
    const id = `${home}/${db}`;
    const plan = { db, resp: 2, timeoutMs: PATIENT_MS, home, prefersReplica: false, greeting: [] } as const;
    const addClient = (i: number): Client => run.addClient(`intruder ${2 * pairs.size + i}`, plan);
    if (!pairs.has(id)) pairs.set(id, [1, 2].map(addClient));
    return pairs.get(id)!;
  }
}

function isRepeatable(request: Request): boolean {
  const { unit, client } = request;
  if (!/^(client|intruder) /.test(client) || unit.key === undefined || unit.isOnce || unit.hasOwnRules) return false;
  return unit.commands[0][0] !== 'WATCH' && !isBlocking(request);
}
