/**
 * What WAITAOF confirms must be in synced files when the reply arrives, and so must what WAIT confirms in a Raft group.
 * A power loss rarely follows in time to show that. So a client writes a mark, a short text that never repeats and that
 * every file format stores as it is, and the oracle searches the disks for it.
 */
import { POLICY } from '../../../../src/storage/journal/journal-memory.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { decodeReply } from '../../../support/reply-reader.ts';
import { fateOf, finalExecution, type Request } from '../history.ts';
import type { Run } from '../run.ts';
import type { Life, Server } from '../server.ts';
import { Client } from '../workload/client.ts';
import { single } from '../workload/units.ts';
import { policyOf } from './recovery.ts';
import { keyId } from './values.ts';
import { countRepeatedLinks, replicaLinks } from './waits.ts';

const MAX_MARKS = 12;
const TIMEOUT_MS = 1500;

/** Writes marks until the load ends, in half of the rounds. */
export async function writeMarks(run: Run): Promise<void> {
  const choice = new SeededChoice(run.plan.seed + 5 + run.history.requests.length);
  if (choice.chance(0.5)) return;
  const client = newMarker(run, choice);
  for (let left = MAX_MARKS; left > 0 && run.isUnderLoad; left--) {
    await run.sleep(200 * choice.fraction() ** 2);
    await run.nextReply(Infinity);
    await writeMark(run, client, choice);
  }
  client.leave('close');
}

/** Writes one mark. Resolves at once when WAITAOF has replied, with the server if it has confirmed its own files. */
export async function writeOneMark(run: Run, choice: SeededChoice): Promise<Server | null> {
  const client = newMarker(run, choice);
  const server = await writeMark(run, client, choice);
  client.leave('close');
  return server;
}

function newMarker(run: Run, choice: SeededChoice): Client {
  const home = choice.between(0, 59);
  return new Client(run, 'marker', {
    db: 0,
    resp: 2,
    timeoutMs: 2 * TIMEOUT_MS,
    home,
    prefersReplica: false,
    greeting: [],
  });
}

async function writeMark(run: Run, client: Client, choice: SeededChoice): Promise<Server | null> {
  if (!run.isUnderLoad) return null;
  const { plan, history, servers } = run;
  const key = `plain:mark{${choice.one([...'abc'])}}`;
  const [local, copies] = choice.one(['10', '10', ...(servers.length > 1 ? ['01', '11', '02'] : [])]);
  const words = plan.topology === 'raft' && local === '0' ? ['WAIT', copies] : ['WAITAOF', local, copies];
  const links = replicaLinks(servers);
  const [write, wait] = client.send([
    single(['SET', key, `<mark ${history.nextSeq()}>`]),
    { ...single([...words, String(choice.one([20, 200, TIMEOUT_MS]))]), key },
  ]);
  while (client.waiting.length > 0 && run.isUnderLoad) await run.nextReply(TIMEOUT_MS);
  if (!wait?.replies || write.endpoint !== wait.endpoint || write.attempts !== 1) return null;
  return checkMark(run, write, wait, countRepeatedLinks(run, wait.endpoint!.peer.machine, links));
}

function checkMark(
  { history, servers, plan }: Run,
  write: Request,
  wait: Request,
  repeatedLinks: number,
): Server | null {
  const execution = finalExecution(write);
  const reply = decodeReply(wait.replies![0]);
  const [local, copies] = Array.isArray(reply) ? reply : [0, reply];
  if (execution === undefined || fateOf(execution) !== 'lasts' || typeof copies !== 'number') return null;
  const [, key, mark] = write.unit.commands[0];
  const id = keyId(0, key);
  const isReplaced = history.executions
    .slice(history.executions.lastIndexOf(execution) + 1)
    .some(({ accesses }) => accesses.get(id)?.before !== accesses.get(id)?.after);
  const mayHaveMark = ({ machine, life }: Server): boolean => {
    if (machine.disk.syncedContents().some((content) => content.includes(mark))) return true;
    // A rewrite stores only the current value.
    const excuse = isReplaced ? 'the key has changed again' : findExcuse(life, write, id);
    if (excuse !== null) history.reach(`a disk may lack a confirmed write: ${excuse}`);
    return excuse !== null;
  };
  const own = execution.life.server;
  // After a change of the leader, the write's server is one of the followers.
  const isGroup = plan.topology === 'raft';
  const others = isGroup ? servers : servers.filter((server) => server !== own);
  const confirmed = `request #${wait.id} has confirmed the write of #${write.id}`;
  if (local === 1) history.reach('WAITAOF confirms a local write');
  if (copies > 0)
    history.reach(`${wait.unit.commands[0][0]} confirms a write on the disk of a ${isGroup ? 'follower' : 'replica'}`);
  if (local === 1 && !isGroup && !mayHaveMark(own))
    history.fail('WAITAOF', `${confirmed}, but no synced file of ${own.name} has it`, [id]);
  const wanted = Math.max(copies - repeatedLinks, Math.min(copies, 1)) + (isGroup ? Number(local) : 0);
  if (wanted > 0 && others.filter(mayHaveMark).length < wanted)
    history.fail('WAITAOF', `${confirmed} on ${wanted} disks, but fewer have it in a synced file`, [id]);
  return local === 1 ? own : null;
}

function findExcuse({ ending, loadSeq, periods }: Life, { sentSeq }: Request, id: string): string | null {
  if (ending?.how === 'power loss' || (ending === null && loadSeq > sentSeq)) return 'it may have other data by now';
  const omitsKey = periods.some(({ settings }) => policyOf({ ...settings, appendonly: 'yes' }, id) === POLICY.none);
  return omitsKey ? 'a durability rule omits the key' : null;
}
