/**
 * A refusal needs its cause. The other oracles only demand that a refused request has changed nothing, which a server
 * that refuses everything would pass.
 */
import { type Execution, type History, hasAbortedExec, REFUSAL, type Request, shown, UNCERTAIN } from '../history.ts';
import type { Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import { ABSENT, keyId } from './values.ts';

/** A member reports its disk space to the leader within this time after its start. */
const FIRST_REPORT_MS = 2000;

/** What may have kept a server from running a request. */
const CAUSES = {
  'a memory limit': (run, request) =>
    hadSetting(run, request, (settings) => (settings['maxmemory'] ?? '0') !== '0' || Boolean(settings['memory-rule'])),
  'refused memory': (run, request) => livesBefore(run, request).some((life) => life.hadMemoryError),
  'a disk error': (run, request) => livesBefore(run, request).some((life) => life.hadDiskError),
  'the last report of a member that has ended': ({ servers }, { sentMs, answeredSeq }) =>
    servers.some(({ lives }) =>
      lives.some(
        ({ hadDiskError, endSeq }, i) =>
          hadDiskError && endSeq < answeredSeq && (lives[i + 1]?.startMs ?? Infinity) > sentMs - FIRST_REPORT_MS,
      ),
    ),
  'a replica': ({ plan }) => plan.topology !== 'single',
  'several slot owners': ({ plan }) => plan.topology === 'cluster' || plan.topology === 'raft',
  'an event': ({ history }, { answeredSeq }) => history.firstEventSeq < answeredSeq,
  'an event in a group': ({ plan, history }, { answeredSeq }) =>
    plan.topology !== 'single' && history.firstEventSeq < answeredSeq,
  'a script by its hash': (_, { unit }) => unit.commands.some(([name]) => name.startsWith('EVALSHA')),
  'a retry under CLIENT ONCE': (_, { unit, attempts }) => unit.isOnce === true && attempts > 1,
  // companions/acl.ts looks for the rule.
  'a user with rules': ({ plan }) => plan.features.includes('ACL'),
  'a client snapshot': ({ plan }) => plan.features.includes('CLIENT SNAPSHOT'),
  'a lost call of the library': ({ history }, { client, answeredSeq }) =>
    client === 'library' && history.firstEventSeq < answeredSeq,
} satisfies Record<string, (run: Run, request: Request) => boolean>;

type Cause = keyof typeof CAUSES;

/** The possible causes of each error. No run can cause the errors that are missing, such as BUSY. */
const CAUSES_OF_ERRORS: Readonly<Record<string, readonly Cause[]>> = {
  OOM: ['refused memory', 'a memory limit'],
  'max number of clients': ['refused memory'],
  MISCONF: ['a disk error', 'refused memory'],
  NOSPACE: ['a disk error', 'the last report of a member that has ended'],
  UNSAVED: ['a disk error'],
  READONLY: ['a replica'],
  MOVED: ['several slot owners'],
  CROSSSLOT: ['several slot owners'],
  ASK: ['an event in a group'],
  CLUSTERDOWN: ['an event in a group'],
  MASTERDOWN: ['an event in a group'],
  UNBLOCKED: ['an event in a group'],
  TRYAGAIN: ['an event in a group'],
  'leader was stuck': ['an event in a group'],
  NOREPLY: ['a retry under CLIENT ONCE', 'an event in a group'],
  UNKNOWN: ['an event in a group', 'a lost call of the library'],
  LOADING: ['an event'],
  NOSCRIPT: ['a script by its hash'],
  NOPERM: ['a user with rules'],
  'ACL failure': ['a user with rules'],
  'insufficient ACL': ['a user with rules'],
  SNAPSHOT: ['a client snapshot'],
};

const stateOf = (error: string): string => `a drill gets the error ${error}`;
/** The entries of `History.states` that count these errors in the drills, which must provoke each of them. */
export const ERROR_STATES = Object.keys(CAUSES_OF_ERRORS).map(stateOf);

const errorIn = (reply: string): string | undefined => REFUSAL.exec(reply)?.[2] ?? UNCERTAIN.exec(reply)?.[1];

/** Counts the error, if any, in a reply that a drill has received. */
export function countDrillError(history: History, reply: string): void {
  const error = reply.startsWith('-') ? errorIn(reply) : undefined;
  if (error !== undefined) history.reach(stateOf(error));
}

/** Checks the errors and the aborted transactions among the replies to a request. */
export function checkRefusals(run: Run, request: Request): void {
  const { history } = run;
  // The checker repeats its requests until they succeed.
  if (request.replies === null || request.client === 'checker') return;
  const reply = request.replies[request.unit.resultAt].toString('latin1');
  const error = errorIn(reply);
  if (error === undefined && !hasAbortedExec(request)) return;
  const cause =
    error === undefined
      ? findCauseOfAbort(run, request)
      : CAUSES_OF_ERRORS[error]?.find((name) => CAUSES[name](run, request));
  if (cause !== undefined) history.reach(`${error ?? 'aborted EXEC'} because of ${cause}`);
  else history.fail('refusal', `nothing explains the reply to request #${request.id}: ${shown(reply, 300)}`);
}

/** The processes of all servers count, because a member may pass on the error of a leader or a former leader. */
function livesBefore({ servers }: Run, { sentSeq, answeredSeq }: Request): Life[] {
  return servers.flatMap(({ lives }) =>
    lives.filter(({ periods, endSeq }) => periods[0].fromSeq < answeredSeq && endSeq > sentSeq),
  );
}

function hadSetting(run: Run, request: Request, matches: (settings: Settings) => boolean): boolean {
  return livesBefore(run, request).some((life) =>
    life.settingsDuring(request.sentSeq, request.answeredSeq).some(matches),
  );
}

function findCauseOfAbort(run: Run, request: Request): string | undefined {
  const { endpoint, client, unit, attempts } = request;
  // Under CLIENT ONCE, a retry gets the reply of an attempt on an earlier connection.
  const earlier = run.history.requests
    .slice(0, request.id - 1)
    .filter((other) => other.endpoint === endpoint || (unit.isOnce && attempts > 1 && other.client === client));
  // A snapshot whose end was refused, for example with LOADING, aborts transactions as a watch does.
  const keepsSnapshot = ({ unit, replies }: Request): boolean =>
    unit.commands.at(-1)!.join(' ') === 'CLIENT SNAPSHOT OFF' && String(replies?.at(-1)).startsWith('-');
  if (earlier.some(keepsSnapshot)) return 'an open snapshot';
  return request.watches.map((watch) => findBrokenWatch(run.history, watch, request)).find(Boolean);
}

function findBrokenWatch(history: History, watch: Request, { answeredSeq }: Request): string | undefined {
  const id = keyId(watch.db, watch.unit.commands[0][1]);
  const uses = history.executions.filter(({ seq, accesses }) => seq < answeredSeq && accesses.has(id));
  // A replica or a follower applies a write some time after its execution.
  const isRecent = ({ accesses }: Execution): boolean =>
    accesses.get(id)!.seq > watch.sentSeq || watch.acceptsStale === true;
  if (uses.some((use) => isRecent(use) && use.accesses.get(id)!.isWritten)) return 'a write';
  const values = uses.filter(isRecent).map(({ accesses }) => accesses.get(id)!.before);
  if (values.some((value) => value !== ABSENT && (value.expiresAt !== Infinity || id.includes('hash'))))
    return 'expiry';
  // Loading, a new leader and a moved slot break all watches.
  return history.firstEventSeq < answeredSeq ? 'an event' : undefined;
}
