/** The three readers of records that the fuzzer compares with the server that ran the commands: a restart, a replica and Raft followers. */
import type { SeededChoice } from '../differential/seeded-choice.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { ReplyError } from '../server/reply-reader.ts';
import { ServerGroup, type ServerProcess, type StartOptions } from '../server/server-process.ts';
import { waitUntil } from '../server/wait-until.ts';
import { asOptions, drawDurabilityRule, drawSettings, type Settings, startSettings } from './random-settings.ts';
import type { Words } from './sample-keys.ts';

/** How to start Skein: as it is, or with planted faults. */
export type Program = Pick<StartOptions, 'command' | 'nodeOptions' | 'env'>;

export abstract class Oracle {
  /** The copies also get the keys whose durability rule is `none`. */
  abstract readonly copiesAllKeys: boolean;
  /** The settings of the primary that last longer than a round. */
  readonly settings: Settings;
  /** The server that takes the commands. */
  primary!: ServerProcess;
  protected readonly choice: SeededChoice;
  protected readonly program: Program;
  protected readonly note: (text: string) => void;

  /** `note` adds a line to the transcript of the run. */
  constructor(choice: SeededChoice, program: Program, note: (text: string) => void) {
    this.choice = choice;
    this.program = program;
    this.note = note;
    this.settings = startSettings(choice);
  }

  /** The processes that must be running. */
  abstract get processes(): ServerProcess[];
  abstract start(): Promise<void>;
  /** Commands for the primary that go between those of a round. */
  abstract events(): Words[];
  /** Returns the servers that must have the data of the primary, once they have caught up. */
  abstract copies(): Promise<ServerProcess[]>;
  /** Runs after a comparison. */
  abstract prepareNextRound(): Promise<void>;
  abstract stop(): Promise<void>;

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

const JOURNAL_MODES = {
  appendonly: ['yes'],
  appendfsync: ['no', 'everysec', 'always'],
  'cross-shard': ['auto', 'ring'],
  'feed-backlog-size': ['0', '1mb'],
};

/** The copy is the server itself after it has loaded its journals again. */
class RestartOracle extends Oracle {
  readonly copiesAllKeys = false;
  private readonly servers = new ServerGroup();

  get processes(): ServerProcess[] {
    return [this.primary];
  }

  async start(): Promise<void> {
    Object.assign(this.settings, drawSettings(this.choice, JOURNAL_MODES));
    this.primary = await this.servers.start({ ...this.program, skeinOptions: asOptions(this.settings) });
  }

  events(): Words[] {
    const { choice } = this;
    if (choice.chance(0.15)) return [['BGREWRITEAOF']];
    if (choice.chance(0.2)) return [this.changeDurabilityRule()];
    if (choice.chance(0.05)) return [['DEBUG', 'RELOAD']];
    return choice.chance(0.05) ? ['no', 'yes'].map((value) => ['CONFIG', 'SET', 'appendonly', value]) : [];
  }

  /** DEBUG LOADAOF replays the same files as a start in a fraction of its time, so most rounds use it. */
  async copies(): Promise<ServerProcess[]> {
    const { choice } = this;
    if (choice.chance(0.1)) await must(this.primary, 'BGREWRITEAOF').catch(unlessRewriting);
    if (choice.chance(0.08)) await this.restart();
    else {
      const isIdle = async () => !/aof_rewrite_(in_progress|scheduled):1/.test(await must(this.primary, 'INFO'));
      await waitUntil('the end of the rewrite', isIdle);
      this.note('DEBUG LOADAOF');
      await must(this.primary, 'DEBUG', 'LOADAOF');
    }
    return [this.primary];
  }

  /** An operator may also change the rules in the configuration file. */
  async prepareNextRound(): Promise<void> {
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
  }

  stop(): Promise<void> {
    return this.servers.removeAll();
  }
}

function unlessRewriting(error: Error): void {
  if (!error.message.includes('already in progress')) throw error;
}

/** The replica has its own number of shards and its own rules. */
class ReplicaOracle extends Oracle {
  readonly copiesAllKeys = true;
  private readonly servers = new ServerGroup();
  private replica!: ServerProcess;
  private fullSyncs = 0;

  get processes(): ServerProcess[] {
    return [this.primary, this.replica];
  }

  async start(): Promise<void> {
    const { choice, program } = this;
    const modes = { ...JOURNAL_MODES, appendonly: ['yes', 'no'] };
    Object.assign(this.settings, drawSettings(choice, modes));
    const own = { ...startSettings(choice), ...drawSettings(choice, modes) };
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

  async copies(): Promise<ServerProcess[]> {
    const count = Number(/sync_full:(\d+)/.exec(await must(this.primary, 'INFO', 'stats'))![1]);
    if (count > this.fullSyncs) throw new Error('an unplanned full synchronization may have hidden a difference');
    return [this.replica];
  }

  async prepareNextRound(): Promise<void> {
    if (!this.choice.chance(0.1)) return;
    await must(this.replica, 'REPLICAOF', 'NO', 'ONE');
    await must(this.replica, 'DEBUG', 'CHANGE-REPL-ID');
    await this.attach();
  }

  stop(): Promise<void> {
    return this.servers.removeAll();
  }
}

/** The copies are the followers of a group of three. The leader changes, and members restart from their snapshots and logs. */
class RaftOracle extends Oracle {
  readonly copiesAllKeys = false;
  private readonly group = new RaftGroup();

  get processes(): ServerProcess[] {
    return this.group.nodes;
  }

  async start(): Promise<void> {
    const { group, program } = this;
    // The timeout is long because an unplanned election would drop the keys without durability in the middle of a round.
    const timeouts = { 'raft-election-timeout': '20000', 'raft-wait': '45000' };
    Object.assign(this.settings, timeouts, drawSettings(this.choice, { 'raft-snapshot-after': ['64mb', '256kb'] }));
    const options = asOptions(this.settings);
    this.primary = await group.add(options, program);
    await Promise.all([group.add(options, program), group.add(options, program)]);
    await group.untilVoters(3);
  }

  events(): Words[] {
    return this.choice.chance(0.1) ? [['BGREWRITEAOF']] : [];
  }

  async copies(): Promise<ServerProcess[]> {
    return this.group.others(this.primary);
  }

  async prepareNextRound(): Promise<void> {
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
