/** Rules about error replies, aborted transactions and documents that cannot be indexed. */
import { commandName, integer } from '../evidence-text.ts';
import type { Interval } from '../interval.ts';
import { commandRate, type Finding, findingIf, increaseOf, MIN_SECONDS, type Rule } from './rule.ts';

const SEE_HEALTH = 'INFO health and the log show the cause.';
const SEE_ACL_LOG = 'ACL LOG names the user and the client.';

/** The codes with which the server refuses a valid command because of its own state. One such reply is a problem. */
export const REFUSALS: Readonly<Record<string, string>> = {
  BUSY: 'A script ran for longer than busy-reply-threshold. Find it with SLOWLOG GET, and split its work.',
  CLUSTERDOWN: SEE_HEALTH,
  MASTERDOWN: SEE_HEALTH,
  MISCONF: SEE_HEALTH,
  NOREPLICAS: 'Fewer replicas than min-replicas-to-write are current. Bring the replicas back.',
  NOSPACE: SEE_HEALTH,
  READONLY: 'Clients write to a replica. Make them reconnect to the master, and keep the replica read-only.',
  UNKNOWN: 'These writes may have run. Check the data before you repeat them, and the log for a leader change.',
  UNSAVED: SEE_HEALTH,
};

/** OOM has its own rule. Correct clients expect ASK during a slot migration, and BUSYGROUP if their group exists. */
export const UNCOUNTED_CODES = ['OOM', 'ASK', 'BUSYGROUP'];

/** The next steps for errors that are normal in small numbers. */
const CLIENT_ERRORS = new Map([
  ['NOAUTH', 'Clients send commands without logging in. Give them the password.'],
  ['WRONGPASS', `Clients use a wrong or outdated password. ${SEE_ACL_LOG}`],
  ['NOPERM', `A user lacks a permission. ${SEE_ACL_LOG} Grant only what that user needs.`],
  ['NOSCRIPT', 'The script cache is empty after a restart or failover. Make the client fall back to EVAL.'],
  ['WRONGTYPE', 'Two parts of the application use one key name for different types. Give them separate prefixes.'],
  ['NOGROUP', 'The stream or its group was deleted or evicted. Recreate it with XGROUP CREATE and MKSTREAM.'],
  ['MOVED', 'Use a cluster client, and let it refresh its slot map.'],
  ['CROSSSLOT', 'Give the keys of each multi-key command the same hash tag.'],
  ['TRYAGAIN', 'Look for an unfinished slot migration or an election.'],
  ['LOADING', 'Route clients to a server only when it is ready.'],
]);
/** A code is frequent from this many replies per second, if they are also this share of all commands. */
const FREQUENT = { perSecond: 1, share: 0.01 };
const MAX_CODES = 5;
/** WATCH conflicts are a problem from this many per second, if they also abort this share of the transactions. */
const CONFLICTS = { perSecond: 10, share: 0.5 };

const countOf = (interval: Interval, code: string) => interval.delta(`errorstat_${code}`, 'count');
const repliesText = (code: string, count: number) => `Error replies with the code ${code}: ${integer(count)}.`;

/** Names the command with the most errors of any code. Unknown commands have no statistics. */
function failingCommandText(interval: Interval): string {
  const errorsOf = (name: string) =>
    interval.delta(`cmdstat_${name}`, 'failed_calls') + interval.delta(`cmdstat_${name}`, 'rejected_calls');
  const [name] = interval
    .names(/^cmdstat_(.+)/)
    .filter((one) => errorsOf(one) > 0)
    .sort((a, b) => errorsOf(b) - errorsOf(a));
  if (name === undefined) return 'No known command failed, so clients may send an unknown or renamed command.';
  return `${commandName(name)} failed most often: ${integer(errorsOf(name))} times.`;
}

function frequentErrors(interval: Interval, seconds: number): Finding[] {
  const commands = commandRate(interval) * seconds;
  const min = Math.max(FREQUENT.perSecond * Math.max(seconds, MIN_SECONDS), FREQUENT.share * commands);
  return interval
    .names(/^errorstat_(.+)/)
    .filter(
      (code) => !UNCOUNTED_CODES.includes(code) && !Object.hasOwn(REFUSALS, code) && countOf(interval, code) >= min,
    )
    .sort((a, b) => countOf(interval, b) - countOf(interval, a))
    .slice(0, MAX_CODES)
    .map((code) => ({
      evidence: `${repliesText(code, countOf(interval, code))} ${failingCommandText(interval)}`,
      nextStep: CLIENT_ERRORS.get(code) ?? "Read the full error in the application's log, and correct the call.",
    }));
}

export const ERROR_RULES: readonly Rule[] = [
  {
    kind: 'commands-refused',
    severity: 'critical',
    find: (interval) =>
      Object.entries(REFUSALS).flatMap(([code, nextStep]) =>
        findingIf(countOf(interval, code) > 0, repliesText(code, countOf(interval, code)), nextStep),
      ),
  },
  { kind: 'errors-frequent', severity: 'warning', find: (interval, { seconds }) => frequentErrors(interval, seconds) },
  {
    kind: 'transactions-aborted',
    severity: 'warning',
    find: (interval, { seconds }) =>
      increaseOf(
        interval,
        'watch_conflicts',
        'Transactions aborted because a watched key had changed',
        'Replace WATCH with one atomic command or a script. Otherwise retry after a random delay.',
        Math.max(
          CONFLICTS.perSecond * Math.max(seconds, MIN_SECONDS),
          CONFLICTS.share * interval.delta('cmdstat_exec', 'calls'),
        ),
      ),
  },
  {
    kind: 'indexing-failed',
    severity: 'warning',
    find: (interval) =>
      increaseOf(
        interval,
        'indexing_failures',
        'Documents that could not be indexed',
        'Queries do not find them. FT.INFO shows the last key and its error. Correct the documents or the schema.',
      ),
  },
];
