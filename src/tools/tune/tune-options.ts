/** The command line of `skein tune`. Everything here throws UsageError. */
import { tmpdir } from 'node:os';
import { availableCores } from '../../env/cgroups.ts';
import { type CliOptions, parseCliOptions } from '../cli/cli-options.ts';
import { parseOptions, UsageError } from '../cli/option-values.ts';
import { DEFAULT_LOAD_THREADS } from './load-generator.ts';
import {
  type Choices,
  DURABILITIES,
  type Durability,
  defaultChoices,
  MAX_SHARDS,
  MAX_WORKERS,
} from './trial-settings.ts';
import { GOALS } from './verdict.ts';
import { checkWorkload, DEFAULT_WORKLOAD, MAX, SLOT_USES, type Workload } from './workload.ts';

/** Connection options, with the same meaning as in `skein cli`. */
const ACCESS_TEXTS = ['user', 'pass', 'cacert', 'cert', 'key', 'sni'];
const ACCESS_FLAGS = ['tls', 'insecure', 'askpass'];
const TEXTS = [
  ...['mix', 'value-bytes', 'keys', 'clients', 'pipeline', 'slots', 'workload', 'save', 'record', 'record-seconds'],
  ...['hot-keys', 'hot-percent', 'live', 'seconds', 'goal', 'fsync', 'compare-fsync', 'rounds', 'load-threads', 'dir'],
  ...['workers', 'shards', 'connection-routing', 'cross-shard', ...ACCESS_TEXTS],
];
const FLAGS = ['help', 'machine', 'json', ...ACCESS_FLAGS];
const LIVE_OPTIONS = ['live', 'dir', 'seconds', 'json', 'help', ...ACCESS_TEXTS, ...ACCESS_FLAGS];
/** With fewer rounds, a candidate would too often win all of them by chance. */
const MIN_ROUNDS = 3;

type Reader<T> = (text: string, option: string) => T;
/** Returns the value of an option, if it is given. */
type Given = <T>(option: string, read: Reader<T>) => T | undefined;

function whole(max: number, min = 1): Reader<number> {
  return (text, option) => {
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
    throw new UsageError(`--${option} takes a whole number from ${min} to ${max}, not '${text}'.`);
  };
}

function oneOf<T extends string>(words: readonly T[]): Reader<T> {
  return (text, option) => {
    if (words.includes(text as T)) return text as T;
    throw new UsageError(`--${option} takes ${words.join(' or ')}, not '${text}'.`);
  };
}

function listOf<T>(read: Reader<T>): Reader<T[]> {
  return (text, option) => [...new Set(text.split(',').map((part) => read(part.trim(), option)))];
}

const namesOf = <T extends object>(table: T) => Object.keys(table) as (keyof T & string)[];

function mixOf(text: string): Workload['mix'] {
  const pairs = text.split(',').map((part) => part.trim().toLowerCase().split('='));
  return Object.fromEntries(pairs.map(([name, weight = '1']) => [name, Number(weight)]));
}

/** Gives --live an empty value if it has none, as in `--live --dir ./data`. */
function withLiveValue(args: string[]): string[] {
  return args.map((word, i) => (word === '--live' && (args[i + 1] ?? '-').startsWith('-') ? '--live=' : word));
}

function givenIn(args: string[]): Given {
  const options = Object.fromEntries([
    ...TEXTS.map((name) => [name, { type: 'string' }]),
    ...FLAGS.map((name) => [name, { type: 'boolean' }]),
  ]);
  options.help.short = 'h';
  options.pass.short = 'a';
  const values: Record<string, unknown> = parseOptions(withLiveValue(args), options);
  return (option, read) => (values[option] === undefined ? undefined : read(String(values[option]), option));
}

function workloadChanges(given: Given): Partial<Workload> {
  const all = {
    mix: given('mix', mixOf),
    valueBytes: given('value-bytes', whole(MAX.valueBytes)),
    keys: given('keys', whole(MAX.keys)),
    hotKeys: given('hot-keys', whole(MAX.hotKeys)),
    hotPercent: given('hot-percent', whole(100, 0)),
    clients: given('clients', whole(MAX.clients)),
    pipeline: given('pipeline', whole(MAX.pipeline)),
    slots: given('slots', oneOf(namesOf(SLOT_USES))),
  };
  const changes = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
  checkWorkload({ ...DEFAULT_WORKLOAD, ...changes });
  return changes;
}

/** Refuses options that would have no effect. */
function checkCombination(given: Given): void {
  const has = (name: string) => given(name, String) !== undefined;
  if (has('live')) {
    const stray = [...TEXTS, ...FLAGS].find((name) => has(name) && !LIVE_OPTIONS.includes(name));
    if (stray !== undefined) throw new UsageError(`--${stray} cannot be used with --live.`);
  } else if (!has('record')) {
    const stray = [...ACCESS_TEXTS, ...ACCESS_FLAGS].find(has);
    if (stray !== undefined) throw new UsageError(`--${stray} needs --record or --live.`);
    if (has('record-seconds')) throw new UsageError('--record-seconds needs --record.');
  } else if (has('workload')) throw new UsageError('Use --record or --workload, not both.');
  if (has('json') && !has('live')) throw new UsageError('--json needs --live.');
  if (has('hot-keys') && !has('hot-percent')) throw new UsageError('--hot-keys needs --hot-percent.');
}

function serverOf(given: Given, option: 'record' | 'live'): CliOptions | undefined {
  const address = given(option, String);
  if (address === undefined) return undefined;
  const dir = option === 'live' ? given('dir', (text) => ['--dir', text]) : undefined;
  if (address === '' && dir === undefined) throw new UsageError(`--${option} needs the address of a server.`);
  if (address !== '' && dir !== undefined) throw new UsageError('--live takes an address or --dir, not both.');
  const args = [
    ...(dir ??
      (/^[./]/.test(address) ? ['-s', address] : ['-u', address.includes('://') ? address : `redis://${address}`])),
    ...ACCESS_TEXTS.flatMap((name) => given(name, (text) => [`--${name}`, text]) ?? []),
    ...ACCESS_FLAGS.flatMap((name) => given(name, () => `--${name}`) ?? []),
  ];
  const server = parseCliOptions(args, { env: process.env, isTerminal: false });
  if (server.user !== '' && server.password === null && !server.asksPassword)
    throw new UsageError('--user needs a password: use --pass, --askpass or REDISCLI_AUTH.');
  return server;
}

function choicesOf(given: Given): Choices {
  const usual = defaultChoices(availableCores());
  const words = (name: 'connection-routing' | 'cross-shard') => given(name, listOf(oneOf(usual[name]))) ?? usual[name];
  return {
    workers: given('workers', listOf(whole(MAX_WORKERS))) ?? usual.workers,
    shards: given('shards', listOf(whole(MAX_SHARDS))) ?? usual.shards,
    'connection-routing': words('connection-routing'),
    'cross-shard': words('cross-shard'),
  };
}

/** Returns the options, with the defaults of those that are not given. */
export function parseTuneOptions(args: string[]) {
  const given = givenIn(args);
  checkCombination(given);
  const liveServer = serverOf(given, 'live');
  const policy = oneOf(namesOf(DURABILITIES));
  const policies: Reader<Durability[]> = (text, option) => (text === 'none' ? [] : listOf(policy)(text, option));
  return {
    showsHelp: given('help', Boolean) ?? false,
    printsJson: given('json', Boolean) ?? false,
    machineOnly: given('machine', Boolean) ?? false,
    workloadChanges: workloadChanges(given),
    workloadFile: given('workload', String),
    saveTo: given('save', String),
    liveServer,
    recordedServer: serverOf(given, 'record'),
    recordSeconds: given('record-seconds', whole(86_400)) ?? 10,
    seconds: given('seconds', whole(86_400)) ?? (liveServer === undefined ? 180 : 10),
    goal: GOALS[given('goal', oneOf(namesOf(GOALS))) ?? 'throughput'],
    fsync: given('fsync', policy),
    comparedFsync: given('compare-fsync', policies) ?? namesOf(DURABILITIES),
    choices: choicesOf(given),
    rounds: given('rounds', whole(1000, MIN_ROUNDS)) ?? 5,
    loadThreads: given('load-threads', whole(256)) ?? DEFAULT_LOAD_THREADS,
    dir: given('dir', String) ?? tmpdir(),
  };
}

export type TuneOptions = ReturnType<typeof parseTuneOptions>;
