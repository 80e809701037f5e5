/**
 * Generates what clients send. The commands come from the command table (test/e2e/fuzz/command-generator.ts), so a new
 * command is simulated without an edit here. Each run uses a random subset of them, on a few keys.
 */

import { createHash } from 'node:crypto';
import type { Command } from '../../../../src/engine/api/command.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { LEFT_OUT, weightOf } from '../../../e2e/fuzz/command-generator.ts';
import { type Payloads, PREFIXES, TYPES, typeOfGroup, type Words } from '../../../e2e/fuzz/sample-keys.ts';
import type { ClientPlan, Feature, Unit } from '../plan.ts';
import type { Application } from './applications.ts';
import { compressibleLine } from './compression.ts';
import { KEY, Targets } from './targets.ts';

export const CLIENT_FEATURES = [
  'transactions',
  'scripts',
  'blocking',
  'queue workers',
  'WATCH',
  'CLIENT ONCE',
  'CLIENT SNAPSHOT',
  'pub/sub',
  'tracking',
  'WAIT',
  'search',
  'flushes',
  'expiry',
  'databases',
  'many keys',
  'long pipelines',
  'large values',
  'departures',
  'library',
  'slow readers',
] as const;

/** In ARGV, each command is preceded by its word count. A count of 0 fails the script, which keeps its writes. */
export const RUN_COMMANDS = `local replies, at, failure = {}, 1, 'ERR halfway'
while at <= #ARGV do
  local count = tonumber(ARGV[at])
  if count == 0 then return redis.error_reply(failure) end
  local reply = redis.pcall(unpack(ARGV, at + 1, at + count))
  if type(reply) == 'table' and reply.err then failure = 'ERR halfway, after an error' end
  replies[#replies + 1] = reply
  at = at + count + 1
end
return replies`;
export const RUNNER_LIBRARY = `#!lua name=runner\nredis.register_function('run', function(KEYS, ARGV) ${RUN_COMMANDS} end)`;
export const RUNNER_SHA = createHash('sha1').update(RUN_COMMANDS).digest('hex');

/** The commands that are drawn from the table: all that use data, except those that need an operator or a peer. */
const DATA_COMMANDS = COMMANDS.byId.filter(
  ({ usesData, runsTransaction, fullName }) =>
    usesData &&
    !runsTransaction &&
    !(fullName in LEFT_OUT) &&
    !/^(debug|client|cluster|feed)\||^(watch|clusterscan|restore-asking)$/.test(fullName),
);
const BETWEEN_DATABASES = DATA_COMMANDS.filter(({ spec }) => spec.otherDatabase !== undefined);

/** A client with this timeout outlasts the liveness oracle. */
export const PATIENT_MS = 100_000;
/** The definitions of indexes that no generated command names, so that oracles can build them again. */
export const INDEXES: Readonly<Record<string, string>> = {
  hashes: 'ON HASH SCHEMA a TAG b TEXT c NUMERIC',
  documents: 'ON JSON PREFIX 1 plain: SCHEMA $.b AS b TEXT $.n AS n NUMERIC',
  vectors: 'ON JSON SCHEMA $..n AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2',
};
export const CHANNEL = 'channel';

const isBlocking = ({ spec }: Command): boolean => spec.flags.includes('blocking');
const flushes = ({ fullName }: Command): boolean => /^(flush|swapdb|function\|(flush|delete|restore))/.test(fullName);
const searches = ({ fullName }: Command): boolean => /^ft\.(?!sug)/.test(fullName);
/** A write to several keys can fail halfway, so it is drawn more often. */
const weightInMix = (command: Command): number =>
  command.isWrite ? weightOf(command) * (command.spec.keys.length === 1 && !command.oneKey ? 3 : 1) : 5;
const typeOfCommand = ({ spec }: Command): string | undefined => typeOfGroup(spec.group);
/** The share of the first keys of commands that are in use already. */
const AIM = 0.88;
/** The keys of a long pipeline. Each gets several of its commands. */
const SHORT_KEYS = 24;

export interface KeyLayout {
  /** True if the keys of one unit should share a slot. */
  readonly isSplit: boolean;
  readonly hasDatabases: boolean;
  /** True if a client that prefers a replica cannot write. */
  readonly hasReadOnlyServers: boolean;
}

export interface Mix {
  readonly features: readonly Feature[];
  /** Its features are drawn more often, if they are on. */
  readonly application: Application;
  /** True if the seed has no fault that stops a server. */
  readonly isHealthy: boolean;
}

export class UnitGenerator {
  private readonly choice: SeededChoice;
  private readonly mix: Mix;
  private readonly layout: KeyLayout;
  private readonly targets: Targets;
  private readonly types: string[];
  /** Commands and hash tags occur as often as they should be drawn. Commands for any type are under `undefined`. */
  private readonly commands: Map<string | undefined, Command[]>;
  /** Each type occurs once for each of its commands. */
  private readonly weightedTypes: string[];
  private readonly tags: string[];
  /** The share of the commands that write a value that never repeats, which makes a loss easy to see. */
  private readonly uniqueShare: number;
  /** The share of the pushes that happen. Only if it is low do the queues stay empty, and their consumers blocked. */
  private readonly pushShare: number;
  private readonly maxPipeline: number;
  private serial = 0;

  constructor(choice: SeededChoice, payloads: Payloads, mix: Mix, layout: KeyLayout) {
    this.choice = choice;
    this.mix = mix;
    this.layout = layout;
    const typeShare = choice.one(mix.isHealthy ? [0.1, 0.5, 1, 1] : [0, 0.1, 0.1, 0.5, 1]);
    this.types = [choice.one(TYPES), ...TYPES.filter(() => choice.chance(typeShare))];
    if (mix.application.types !== undefined && typeShare < 1) this.types = [...mix.application.types];
    else if (this.has('search')) this.types.push(choice.one(['hash', 'json']));
    if (this.has('blocking')) this.types.push(choice.one(['list', 'list', 'sorted-set', 'stream']));
    this.targets = new Targets(choice, payloads);
    this.targets.focus(this.types);
    this.targets.type = this.types[0];
    const share = choice.one([0.4, 1, 1, 1]);
    const commands = DATA_COMMANDS.filter((command) => this.fits(command) && choice.chance(share));
    const weighted = commands.flatMap((command): Command[] => Array(weightInMix(command)).fill(command));
    this.commands = Map.groupBy(weighted, typeOfCommand);
    this.weightedTypes = [...this.types, ...commands.flatMap((command) => typeOfCommand(command) ?? [])];
    // With many tags, the producers of a queue would rarely meet its consumers.
    this.tags = [...choice.one(['ab', 'aaaaaab', ...(this.stresses('blocking') ? [] : ['abcd', 'abcdefgh'])])];
    this.uniqueShare = mix.isHealthy || mix.application.types !== undefined ? 0.1 : choice.one([0.1, 0.3, 0.7]);
    this.pushShare = this.has('blocking') ? choice.one([0.2, 1, 1]) : 1;
    this.maxPipeline = choice.one(mix.isHealthy ? [6, 12, 30] : [1, 6, 12, 30]);
  }

  get isHealthy(): boolean {
    return this.mix.isHealthy;
  }

  /** The approximate mean number of units in a pipeline. */
  get meanPipeline(): number {
    return 1 + this.maxPipeline / 2;
  }

  has(feature: Feature): boolean {
    return this.mix.features.includes(feature);
  }

  /** Decides whether the next step uses a feature. */
  draws(feature: Feature, chance: number): boolean {
    return this.has(feature) && this.choice.chance(chance * (this.stresses(feature) ? 2 : 1));
  }

  private stresses(feature: Feature): boolean {
    return this.mix.application.features.includes(feature);
  }

  /** The first client sends the prologue. */
  client(number: number): ClientPlan {
    const { choice } = this;
    const resp = choice.one([2, 3] as const);
    const greeting: Words[] = [];
    if (resp === 3 && this.has('tracking')) greeting.push(['CLIENT', 'TRACKING', 'ON', ...choice.one([[], ['BCAST']])]);
    if (resp === 3 && this.has('pub/sub')) greeting.push(['SUBSCRIBE', CHANNEL]);
    if (resp === 3 && this.draws('keyspace events', 0.5)) greeting.push(['PSUBSCRIBE', '__key*']);
    return {
      db: this.layout.hasDatabases && choice.chance(this.has('databases') ? 0.5 : 0.15) ? 1 : 0,
      resp,
      timeoutMs: this.isHealthy ? PATIENT_MS : choice.one([30, 200, 1000, PATIENT_MS, PATIENT_MS, PATIENT_MS]),
      home: choice.between(0, 59),
      prefersReplica: number > 0 && choice.chance(0.25),
      waitsForServer: choice.chance(0.8),
      greeting,
    };
  }

  /** Returns a queue worker, which does nothing but wait for jobs. */
  consumer(home: number): ClientPlan {
    return { db: 0, resp: 2, timeoutMs: PATIENT_MS, home, prefersReplica: false, greeting: [] };
  }

  endlessPop(): Unit {
    const { choice } = this;
    // Nobody pushes to an idle queue, so its worker is blocked during every event.
    const name = choice.one(['queue', 'queue', 'idle-queue']);
    const queues = PREFIXES.map((prefix) => `${prefix}${name}{a}`);
    return single(this.place([choice.one(['BLPOP', 'BRPOP']), ...queues, '0'], choice.one(this.tags)));
  }

  /** Returns the pipeline with which a client begins a round. */
  prologue(client: ClientPlan): Unit[] {
    this.targets.db = client.db;
    const lines = this.types.flatMap((type) => this.sample(type));
    if (this.has('scripts')) lines.push(['FUNCTION', 'LOAD', 'REPLACE', RUNNER_LIBRARY]);
    for (const [name, definition] of this.has('search') ? Object.entries({ i: INDEXES['hashes'], ...INDEXES }) : [])
      lines.push(['FT.CREATE', name, ...definition.split(' ')]);
    return lines.map(single);
  }

  /** Returns units that a client sends at once. */
  pipeline(number: number, client: ClientPlan): Unit[] {
    const length = Math.ceil(this.maxPipeline * this.choice.fraction() ** 2) || 1;
    const reads = client.prefersReplica && this.layout.hasReadOnlyServers && this.choice.chance(0.95);
    this.targets.db = client.db;
    return Array.from({ length }, () => {
      if (this.choice.chance(0.06)) this.switchType();
      return reads ? [this.read()] : this.units(number, client);
    }).flat();
  }

  /**
   * Returns a pipeline of short commands, as a cache or an import sends. It spans several batches and all shards, and
   * no slow command ends a batch early.
   */
  longPipeline(): Unit[] {
    const { choice } = this;
    const [prefix, tag] = [choice.one(PREFIXES), this.layout.isSplit ? `{${choice.one(this.tags)}}` : ''];
    const key = (): string => `${prefix}short-${choice.between(1, SHORT_KEYS)}${tag}`;
    const kinds: ((serial: string) => Words)[] = [
      (serial) => ['SET', key(), serial],
      (serial) => ['INCRBY', key(), serial],
      (serial) => ['SET', key(), serial, 'PX', choice.one(['20', '100000'])],
      (serial) => ['MSET', key(), serial, key(), serial],
      () => ['GET', key()],
      () => ['MGET', key(), key()],
      () => ['UNLINK', key()],
    ];
    const used = [kinds[0], ...kinds.filter(() => choice.chance(0.6))];
    return Array.from({ length: choice.between(100, 400) }, () => single(choice.one(used)(String(++this.serial))));
  }

  /** Returns writes to the keys of many types, for the time of a snapshot or of other background work. */
  burst(client: ClientPlan): Unit[] {
    this.targets.db = client.db;
    return Array.from({ length: this.choice.between(5, 30) }, () => {
      if (this.choice.chance(0.5)) this.switchType();
      return this.prepared(this.command((command) => command.isWrite && !isBlocking(command) && !flushes(command)));
    }).flat();
  }

  /** Returns units that let a key or its fields expire after `ttlMs`, and `count` units that use the key. */
  contestedExpiry(client: ClientPlan, ttlMs: number, count: number): [setting: Unit[], uses: Unit[]] {
    const { choice, targets } = this;
    targets.db = client.db;
    if (this.types.includes('hash') && choice.chance(0.3)) targets.type = 'hash';
    const [, key] = this.place(['PEXPIRE', this.key(targets.type)], this.tag());
    const fields = choice.one(['1 a', '2 a b', '3 a b c']).split(' ');
    const ofFields = targets.type === 'hash' && choice.chance(0.7);
    const expire = ofFields ? ['HPEXPIRE', key, String(ttlMs), 'FIELDS', ...fields] : ['PEXPIRE', key, String(ttlMs)];
    const use = (): Unit =>
      choice.chance(0.2) ? transaction([this.lineOn(key), this.lineOn(key)]) : single(this.lineOn(key));
    return [this.prepared(single(expire)), Array.from({ length: count }, use)];
  }

  /** Returns a WATCH, a command on the same key for another client, and the watched transaction. */
  contestedWatch(client: ClientPlan): Unit[] {
    this.targets.db = client.db;
    const [watch, watched] = this.watched(client);
    return [watch, single(this.lineOn(watched.key!)), watched];
  }

  /** Returns a command or a transaction for the library's `db`, which has no connection to block or to select on. */
  libraryCall(): Unit {
    const { choice } = this;
    this.targets.db = 0;
    const line = (): Words =>
      this.place(
        this.line((command) => !isBlocking(command) && !command.isScript),
        this.tag(),
      );
    return transaction(Array.from({ length: choice.one([1, 1, 2, 4]) }, line));
  }

  /** Returns a command for `db.async`. Only a call that will be aborted may block. */
  asyncCall(mayBlock: boolean): Unit {
    if (mayBlock && this.draws('blocking', 0.2)) return single(this.place(this.blockingPop(), 'a'));
    return single(this.libraryCall().lines[0]);
  }

  private fits(command: Command): boolean {
    if (isBlocking(command) && !this.has('blocking')) return false;
    if (command.isScript || command.spec.group === 'scripting')
      return this.has('scripts') && (!flushes(command) || this.has('flushes'));
    if (flushes(command)) return this.has('flushes');
    if (searches(command)) return this.has('search');
    const type = typeOfGroup(command.spec.group);
    return type === undefined || this.types.includes(type);
  }

  private units(number: number, client: ClientPlan): Unit[] {
    const { choice } = this;
    const draws = this.draws.bind(this);
    if (choice.chance(0.03)) return this.sample(this.targets.type).map(single);
    if (draws('transactions', 0.2)) return this.prepared(transaction(this.lines(client)));
    if (draws('scripts', 0.2)) return this.prepared(this.script(this.lines(client)));
    if (draws('WATCH', 0.08)) return this.watched(client);
    if (draws('CLIENT ONCE', 0.15)) return [this.once(client)];
    if (draws('CLIENT SNAPSHOT', 0.08)) return [this.snapshot()];
    if (draws('pub/sub', 0.1)) return [single(['PUBLISH', CHANNEL, `${number}:${++this.serial}`])];
    if (draws('WAIT', 0.05))
      return [
        single(
          choice.one([
            ['WAIT', '1', '50'],
            ['WAITAOF', '1', '0', '50'],
          ]),
        ),
      ];
    if (draws('queue workers', 0.1 * this.pushShare)) return [single(this.place(this.push(), choice.one(this.tags)))];
    if (draws('search', 0.03)) return this.termChanges().map(single);
    if (draws('many keys', 0.05)) return this.manyKeys().map(single);
    if (choice.chance(0.03)) return Array.from({ length: choice.between(2, 6) }, () => this.multiKeyWrite());
    // Only some clients block, so that the others can serve them.
    if (number % 2 === 1 && draws('blocking', 0.3))
      return [single(this.place(this.blockingPop(), choice.one(this.tags)))];
    return this.prepared(this.command((command) => (number % 2 === 1 && !this.isHealthy) || !isBlocking(command)));
  }

  /** The clients stay with one type for a while, so that their commands meet however many types a seed has. */
  private switchType(): void {
    this.targets.type = this.choice.one(this.weightedTypes);
  }

  /** Returns a hash tag, usually that of a key which is in use. */
  private tag(): string {
    const { choice, targets } = this;
    const hot = targets.hotKeys(targets.type);
    return hot.length > 0 && choice.chance(AIM) ? choice.one(hot).at(-2)! : choice.one(this.tags);
  }

  /** Precedes a unit with commands that give most of its keys a value of their type, unless they probably have one. */
  private prepared(unit: Unit): Unit[] {
    const { choice, targets } = this;
    const samples = unit.lines.flat().flatMap((word) => {
      const type = KEY.exec(word)?.[2] ?? '';
      const isEmpty = TYPES.includes(type) && !targets.hotKeys(type).includes(word);
      return isEmpty && choice.chance(targets.hotKeys(type).length === 0 ? 0.7 : 0.25)
        ? targets.sample(type, word)
        : [];
    });
    for (const words of unit.lines) targets.follow(words);
    return [...samples.map(single), unit];
  }

  private sample(type: string): Words[] {
    return this.targets.sample(type, this.place([this.key(type)], this.tag())[0]);
  }

  private command(isAllowed: (command: Command) => boolean): Unit {
    return single(this.place(this.line(isAllowed), this.tag()));
  }

  private read(): Unit {
    const { choice } = this;
    const command = this.drawCommand(this.targets.type, (one) => !one.isWrite && one.spec.flags.includes('readonly'));
    if (command !== undefined && choice.chance(0.5)) return single(this.place(this.targets.line(command), this.tag()));
    const words = choice.chance(0.7) ? ['GET', this.key('counter')] : ['LLEN', this.key('queue')];
    return single(this.place(words, choice.one(this.tags)));
  }

  /** Returns a command that does not block, and whose first key of the same type is `key`. */
  private lineOn(key: string): Words {
    const type = KEY.exec(key)![2];
    if (this.types.includes(type)) this.targets.type = type;
    const isAllowed = (one: Command): boolean => !isBlocking(one) && one.spec.keys.length > 0 && !one.isScript;
    const words = this.place(this.types.includes(type) ? this.line(isAllowed) : this.uniqueWrite(), key.at(-2)!);
    const index = words.findIndex((word) => KEY.exec(word)?.[2] === type);
    return index < 0 ? words : words.with(index, key);
  }

  /** Draws a command for a type, or for any type. Returns undefined if a few attempts find none that is allowed. */
  private drawCommand(type: string, isAllowed: (command: Command) => boolean): Command | undefined {
    const { choice } = this;
    for (let attempt = 0; attempt < 4; attempt++) {
      const crossesDatabases = this.layout.hasDatabases && this.draws('databases', 0.08);
      const commands = this.commands.get(choice.chance(0.2) ? undefined : type) ?? [];
      const command = choice.one(crossesDatabases ? BETWEEN_DATABASES : commands) as Command | undefined;
      if (command !== undefined && isAllowed(command)) return command;
    }
    return undefined;
  }

  private line(isAllowed: (command: Command) => boolean): Words {
    const { choice, targets } = this;
    const command = this.drawCommand(targets.type, isAllowed);
    // The oracles copy a value for each command on it, so a few keys must not collect hundreds of these writes.
    if (this.draws('large values', this.isHealthy ? 0.008 : 0.025)) return this.largeWrite();
    if (this.draws('string compression', 0.1)) return compressibleLine(choice, () => this.key('string'), ++this.serial);
    if (this.has('expiry') && choice.chance(0.03))
      return ['PEXPIRE', this.key(targets.type), choice.one(['1', '10', '100', '1000'])];
    if (command === undefined || choice.chance(this.uniqueShare)) return this.uniqueWrite();
    const words = targets.line(command);
    // The oracles copy every value, so no filter may take megabytes.
    return command.spec.group === 'bf' ? words.map((word) => (/^\d{5,10}$/.test(word) ? '1000' : word)) : words;
  }

  private key(type: string): string {
    return `${this.choice.one(PREFIXES)}${type}{a}`;
  }

  private uniqueWrite(): Words {
    const [serial, counter, queue] = [String(++this.serial), this.key('counter'), this.key('queue')];
    const push = this.choice.chance(this.pushShare) ? this.push() : ['LLEN', queue];
    return this.choice.one([
      ['INCRBY', counter, serial],
      ['INCRBY', counter, serial],
      ['GET', counter],
      ['MSET', counter, serial, this.key('counter'), serial],
      push,
      push,
      ['LPOP', queue],
      ['LMOVE', queue, this.key('queue'), 'LEFT', 'RIGHT'],
    ]);
  }

  /** Returns a command that a sorted batch splits if its keys are in several shards. */
  private multiKeyWrite(): Unit {
    const { choice } = this;
    const keys = Array.from({ length: choice.between(2, 4) }, () => this.key('counter'));
    const serial = String(++this.serial);
    const words = choice.chance(0.3) ? ['DEL', ...keys] : ['MSET', ...keys.flatMap((key) => [key, serial])];
    return single(this.place(words, choice.one(this.tags)));
  }

  private push(): Words {
    const job = String(++this.serial);
    return ['RPUSH', this.key('queue'), this.draws('large values', 0.4) ? job.padEnd(600, '.') : job];
  }

  private blockingPop(): Words {
    const [queue, timeout] = [this.key('queue'), this.choice.one(this.isHealthy ? ['0.05'] : ['0', '0.05', '1'])];
    return this.choice.one([
      ['BLPOP', queue, this.key('queue'), timeout],
      ['BRPOP', queue, timeout],
      ['BLMOVE', queue, this.key('queue'), 'LEFT', 'RIGHT', timeout],
    ]);
  }

  /** Grows a value, or moves or copies it. */
  private largeWrite(): Words {
    const { choice } = this;
    const type = choice.one(['string', 'list', 'set', 'hash', 'sorted-set']);
    const [key, other] = [this.key(type), this.key(type)];
    if (choice.chance(0.4))
      return choice.one([
        ['RENAME', key, other],
        ['COPY', key, other, 'REPLACE'],
      ]);
    const items = Array.from({ length: choice.one([2, 40, 300]) }, () =>
      String(++this.serial).padEnd(choice.one([4, 70]), '.'),
    );
    this.targets.useMember(type, choice.one(items));
    if (type === 'string') return ['APPEND', key, items.join()];
    if (type === 'list' || type === 'set') return [type === 'list' ? 'RPUSH' : 'SADD', key, ...items];
    return [
      type === 'hash' ? 'HSET' : 'ZADD',
      key,
      ...items.flatMap((item, i) => (type === 'hash' ? [item, item] : [String(i), item])),
    ];
  }

  /** Changes a dictionary and a synonym group. The new term never repeats, which makes a loss easy to see. */
  private termChanges(): Words[] {
    const { choice } = this;
    const [list, term] = [choice.one(['a', 'b']), `term${++this.serial}`];
    const known = (): string => choice.one(['a', 'B', 'x', '12']);
    return [
      ['FT.DICTADD', list, term, known()],
      ['FT.DICTDEL', list, known()],
      ['FT.SYNUPDATE', 'i', list, term, known()],
    ];
  }

  /** Creates or deletes a run of keys, so that tables grow and shrink, and memory fills and fragments. */
  private manyKeys(): Words[] {
    const { choice } = this;
    const [first, prefix, deletes] = [choice.between(0, 200), choice.one(PREFIXES), choice.chance(0.3)];
    const options = this.has('expiry') ? choice.one([[], ['PX', '50'], ['PX', '100000']]) : [];
    return Array.from({ length: 20 }, (_, i) => {
      const key = `${prefix}${first + i}`;
      return deletes
        ? ['UNLINK', key]
        : ['SET', key, String(++this.serial).padEnd(choice.one([10, 500, 3000]), '.'), ...options];
    });
  }

  /** Replaces most keys of a line with keys that are in use, and gives the others their hash tags. */
  private place(words: Words, ownTag: string): Words {
    const { choice, layout, tags, targets } = this;
    const placed: Words = [];
    for (const word of words) {
      const type = KEY.exec(word)?.[2];
      if (type === undefined) {
        placed.push(word);
        continue;
      }
      const keepsSlot = layout.isSplit && choice.chance(0.99);
      const hot = targets.hotKeys(type).filter((key) => !placed.includes(key) && (!keepsSlot || key.at(-2) === ownTag));
      const other = `${word.slice(0, -3)}{${keepsSlot ? ownTag : choice.one(tags)}}`;
      placed.push(hot.length > 0 && choice.chance(AIM) ? choice.one(hot) : other);
    }
    return placed;
  }

  /** Returns the commands of a transaction or a script. They end in the database in which they began. */
  private lines({ db }: ClientPlan, tag = this.tag()): Words[] {
    const { choice } = this;
    const lines = Array.from({ length: choice.between(1, 5) }, () =>
      this.place(
        this.line(({ isScript }) => !isScript),
        tag,
      ),
    );
    if (!this.layout.hasDatabases || choice.chance(0.9)) return lines;
    return [
      ...lines.toSpliced(choice.between(0, lines.length - 1), 0, ['SELECT', String(1 - db)]),
      ['SELECT', String(db)],
    ];
  }

  /** A script that does not declare its keys may be undone and run again. */
  private script(lines: Words[]): Unit {
    const { choice } = this;
    const keys = this.layout.isSplit || choice.chance(0.5) ? lines.flat().filter((word) => KEY.test(word)) : [];
    const head = choice.one([
      ['EVAL', RUN_COMMANDS],
      ['EVAL', RUN_COMMANDS],
      ['EVALSHA', RUNNER_SHA],
      ['FCALL', 'run'],
    ]);
    const words = [...head, String(keys.length), ...keys];
    const names = lines.map((line) => [0, words.push(String(line.length), ...line) - line.length] as const);
    if (choice.chance(0.1)) words.push('0');
    return { commands: [words], lines, names, resultAt: 0, key: keyIn(lines) };
  }

  private watched(client: ClientPlan): Unit[] {
    const tag = this.tag();
    const { type } = this.targets;
    const watch = this.place(['WATCH', this.key(this.choice.one(['counter', 'queue', type, type]))], tag);
    return [single(watch), { ...transaction(this.lines(client, tag)), key: watch[1] }];
  }

  private once(client: ClientPlan): Unit {
    const tag = this.choice.one(this.tags);
    const once = ['CLIENT', 'ONCE', `{${tag}}${++this.serial}`, '1'];
    const write = this.place(['INCRBY', this.key('counter'), String(this.serial)], tag);
    const unit = this.choice.chance(0.5) ? single(write) : transaction([write, ...this.lines(client, tag)]);
    return { ...preceded(once, unit), isOnce: true };
  }

  /** The commands of a snapshot see old values, so they are not compared with the twin. */
  private snapshot(): Unit {
    const tag = this.tag();
    const types = ['counter', this.targets.type];
    const reads = [0, 1, 2].map(() => this.place(['DUMP', this.key(this.choice.one(types))], tag));
    const commands = [['CLIENT', 'SNAPSHOT', 'ON'], ...reads, ['CLIENT', 'SNAPSHOT', 'OFF']];
    return { commands, lines: [], names: [], resultAt: 0, key: keyIn(reads), hasOwnRules: true };
  }
}

function keyIn(lines: readonly Words[]): string | undefined {
  return lines.flat().find((word) => /^(plain|cache):[^*]+$/.test(word));
}

export function single(words: Words): Unit {
  return { commands: [words], lines: [words], names: [[0, 0]], resultAt: 0, key: keyIn([words]) };
}

export function transaction(lines: Words[]): Unit {
  const names = lines.map((_, i) => [i + 1, 0] as const);
  return { commands: [['MULTI'], ...lines, ['EXEC']], lines, names, resultAt: lines.length + 1, key: keyIn(lines) };
}

function preceded(words: Words, unit: Unit): Unit {
  const names = unit.names.map(([command, word]) => [command + 1, word] as const);
  return { ...unit, commands: [words, ...unit.commands], names, resultAt: unit.resultAt + 1 };
}
