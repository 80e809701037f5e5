/**
 * The three readers of records that the fuzzer compares with the server that ran the commands: a restart, a replica and
 * Raft followers.
 */

import { freePort } from '../../support/free-port.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type SeededChoice, stratifiedChoice } from '../differential/seeded-choice.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { DATABASES } from './argument-values.ts';
import {
  asOptions,
  drawDurabilityRule,
  drawSettings,
  END_OF_ROUND,
  type Settings,
  startSettings,
} from './random-settings.ts';
import type { Words } from './sample-keys.ts';

/** How to start Skein: as it is, or with planted faults. */
export type Program = Pick<StartOptions, 'command' | 'nodeOptions' | 'env'>;

/** A server that must have the data of the primary, once it has caught up. */
export interface Copy {
  readonly server: ServerProcess;
  /** The copy must not have the keys to which this setting gives the policy `none`. */
  readonly durabilityRule: string;
}

export abstract class Oracle {
  /** The number of databases that clients can use. */
  databases = DATABASES;
  /** The settings of the primary that last longer than a round. */
  readonly settings: Settings;
  /** The server that receives the commands. */
  primary!: ServerProcess;
  protected readonly seed: number;
  protected readonly choice: SeededChoice;
  protected readonly program: Program;
  protected readonly note: (text: string) => void;

  /** `note` adds a line to the transcript of the run. */
  constructor(seed: number, choice: SeededChoice, program: Program, note: (text: string) => void) {
    this.seed = seed;
    this.choice = choice;
    this.program = program;
    this.note = note;
    this.settings = startSettings(seed, new.target.name);
  }

  /** The processes that must be running. */
  abstract get processes(): ServerProcess[];
  abstract start(): Promise<void>;
  /** Returns extra commands for the primary, which are inserted among those of a round. */
  abstract events(): Words[];
  /** Each copy is compared before the next one is asked for. */
  abstract copies(): AsyncIterable<Copy>;
  abstract stop(): Promise<void>;

  /** Runs after a comparison. */
  async prepareNextRound(): Promise<void> {}

  protected changeDurabilityRule(): Words {
    this.settings['durability-rule'] = drawDurabilityRule(this.choice);
    return ['CONFIG', 'SET', 'durability-rule', this.settings['durability-rule']];
  }
}

async function must(server: ServerProcess, ...words: (string | number)[]): Promise<string> {
  const reply = await ask(server, ...words);
  if (reply instanceof ReplyError) throw new Error(`${words.join(' ')}: ${reply.message}`);
  return String(reply);
}

/** Returns false if the server refuses, because it has a backlog and a `none` rule. The caller must then restart it. */
async function reloadJournals(server: ServerProcess): Promise<boolean> {
  const isIdle = async () => !/aof_rewrite_(in_progress|scheduled):1/.test(await must(server, 'INFO', 'persistence'));
  await waitUntil('the end of the rewrite', isIdle);
  const reply = await ask(server, 'DEBUG', 'LOADAOF');
  if (!(reply instanceof ReplyError)) return true;
  if (reply.message.includes('the AOF lacks the keys with the durability rule none')) return false;
  throw new Error(`DEBUG LOADAOF: ${reply.message}`);
}

const JOURNAL_MODES = {
  appendonly: ['yes'],
  appendfsync: ['no', 'everysec', 'always'],
  'cross-shard': ['auto', 'ring'],
  'feed-backlog-size': ['0', '1mb'],
};

/**
 * The copy is the server itself after it has loaded its journals again. In some runs it is the only node of a cluster.
 */
class RestartOracle extends Oracle {
  private readonly servers = new ServerGroup();

  get processes(): ServerProcess[] {
    return [this.primary];
  }

  async start(): Promise<void> {
    Object.assign(this.settings, drawSettings(this.seed, 'server', JOURNAL_MODES));
    const isCluster = stratifiedChoice(this.seed, 'cluster', [false, false, false, true]);
    if (isCluster) Object.assign(this.settings, { 'cluster-enabled': 'yes', 'cluster-port': String(await freePort()) });
    this.primary = await this.servers.start({ ...this.program, skeinOptions: asOptions(this.settings) });
    if (!isCluster) return;
    this.databases = 1;
    await must(this.primary, 'CLUSTER', 'ADDSLOTSRANGE', 0, 16383);
    await this.untilServing();
  }

  private async untilServing(): Promise<void> {
    if (this.settings['cluster-enabled'] === undefined) return;
    await waitUntil('the slots', async () => (await must(this.primary, 'CLUSTER', 'INFO')).includes('state:ok'));
  }

  events(): Words[] {
    const { choice } = this;
    if (choice.chance(0.15)) return [['BGREWRITEAOF']];
    if (choice.chance(0.2)) return [this.changeDurabilityRule()];
    if (choice.chance(0.05)) return [['DEBUG', 'RELOAD']];
    return choice.chance(0.05) ? ['no', 'yes'].map((value) => ['CONFIG', 'SET', 'appendonly', value]) : [];
  }

  /** DEBUG LOADAOF replays the same files as a start in a fraction of its time, so most rounds use it. */
  async *copies(): AsyncIterable<Copy> {
    const { choice } = this;
    if (choice.chance(0.1)) await must(this.primary, 'BGREWRITEAOF').catch(unlessRewriting);
    if (choice.chance(0.08)) await this.restart();
    else {
      this.note('DEBUG LOADAOF');
      if (!(await reloadJournals(this.primary))) await this.restart();
    }
    yield { server: this.primary, durabilityRule: this.settings['durability-rule'] };
  }

  /** Sometimes restarts with other rules, because an operator may also change them in the configuration file. */
  override async prepareNextRound(): Promise<void> {
    if (!this.choice.chance(0.03)) return;
    this.changeDurabilityRule();
    await this.restart();
  }

  private async restart(): Promise<void> {
    const signal = this.choice.one(['SIGKILL', 'SIGTERM'] as const);
    this.note(`${signal} and a start with the durability rules [${this.settings['durability-rule']}]`);
    this.primary.signal(signal);
    await this.primary.exit();
    this.primary = this.servers.add(await this.primary.restart({ skeinOptions: asOptions(this.settings) }));
    // The limits were for the load. Under them a search index has no room, and FT.INFO rightly fails.
    await must(this.primary, 'CONFIG', 'SET', ...Object.entries(END_OF_ROUND).flat());
    await this.untilServing();
  }

  stop(): Promise<void> {
    return this.servers.removeAll();
  }
}

function unlessRewriting(error: Error): void {
  if (!error.message.includes('already in progress')) throw error;
}

/** The replica has its own number of shards and its own rules, and its own journals are a further copy. */
class ReplicaOracle extends Oracle {
  private readonly servers = new ServerGroup();
  private replica!: ServerProcess;
  private replicaSettings!: Settings;
  private fullSyncs = 0;

  get processes(): ServerProcess[] {
    return [this.primary, this.replica];
  }

  async start(): Promise<void> {
    const { seed, program } = this;
    const modes = { ...JOURNAL_MODES, appendonly: ['yes', 'no'] };
    Object.assign(this.settings, drawSettings(seed, 'master', modes));
    const own = { ...startSettings(seed, 'replica'), ...drawSettings(seed, 'replica', JOURNAL_MODES) };
    this.replicaSettings = own;
    this.note(`the replica has ${JSON.stringify(own)}`);
    [this.primary, this.replica] = await Promise.all(
      [this.settings, own].map((settings) => this.servers.start({ ...program, skeinOptions: asOptions(settings) })),
    );
    await this.attach();
  }

  private async attach(): Promise<void> {
    this.note('full synchronization');
    this.fullSyncs++;
    await must(this.replica, 'REPLICAOF', '127.0.0.1', this.primary.port);
    await waitUntil('the link', async () => (await must(this.replica, 'INFO')).includes('master_link_status:up'));
  }

  events(): Words[] {
    return this.choice.chance(0.1) ? [this.changeDurabilityRule()] : [];
  }

  async *copies(): AsyncIterable<Copy> {
    const count = Number(/sync_full:(\d+)/.exec(await must(this.primary, 'INFO', 'stats'))![1]);
    if (count > this.fullSyncs) throw new Error('an unplanned full synchronization may have hidden a difference');
    yield { server: this.replica, durabilityRule: '' };
    if (!this.choice.chance(0.15)) return;
    this.note('the replica becomes a master and loads its own journals');
    await must(this.replica, 'REPLICAOF', 'NO', 'ONE');
    if (!(await reloadJournals(this.replica))) await this.restartReplica();
    const { replica } = this;
    // A master enforces its memory limits, which leave no room for a search index.
    await must(replica, 'CONFIG', 'SET', ...Object.entries(END_OF_ROUND).flat());
    const own = this.replicaSettings;
    yield { server: replica, durabilityRule: own['durability-rule'] };
    await must(replica, 'CONFIG', 'SET', 'maxmemory', own['maxmemory'], 'memory-rule', own['memory-rule']);
    await must(replica, 'DEBUG', 'CHANGE-REPL-ID');
    await this.attach();
  }

  private async restartReplica(): Promise<void> {
    this.note('SIGTERM and a start of the former replica');
    this.replica.signal('SIGTERM');
    await this.replica.exit();
    this.replica = this.servers.add(await this.replica.restart({ skeinOptions: asOptions(this.replicaSettings) }));
  }

  stop(): Promise<void> {
    return this.servers.removeAll();
  }
}

/**
 * The copies are the followers of a group of three. The leader changes, and members restart from their snapshots and
 * logs.
 */
class RaftOracle extends Oracle {
  private readonly group = new RaftGroup();

  get processes(): ServerProcess[] {
    return this.group.nodes;
  }

  async start(): Promise<void> {
    const { group, program } = this;
    // The timeout is long because an unplanned election would drop the keys without durability in the middle of a
    // round.
    const timeouts = { 'raft-election-timeout': '20000', 'raft-wait': '45000' };
    Object.assign(
      this.settings,
      timeouts,
      drawSettings(this.seed, 'group', { 'raft-snapshot-after': ['64mb', '256kb'] }),
    );
    const options = asOptions(this.settings);
    this.primary = await group.add(options, program);
    await Promise.all([group.add(options, program), group.add(options, program)]);
    await group.untilVoters(3);
  }

  events(): Words[] {
    return this.choice.chance(0.1) ? [['BGREWRITEAOF']] : [];
  }

  async *copies(): AsyncIterable<Copy> {
    for (const server of this.group.others(this.primary))
      yield { server, durabilityRule: this.settings['durability-rule'] };
  }

  override async prepareNextRound(): Promise<void> {
    const { choice, group } = this;
    const follower = choice.one(group.others(this.primary));
    if (choice.chance(0.08)) {
      this.note('another member takes over');
      await group.takeOver(follower);
      this.primary = await group.leader();
    } else if (choice.chance(0.04)) {
      this.note('a follower restarts');
      await follower.kill();
      await group.restart(follower);
    }
  }

  stop(): Promise<void> {
    return this.group.removeAll();
  }
}

export const ORACLES = { restart: RestartOracle, replica: ReplicaOracle, raft: RaftOracle };
export type OracleName = keyof typeof ORACLES;
