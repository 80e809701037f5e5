/** The lines of CLIENT LIST. */

import type { ClientInfo } from '../../stats/client-info.ts';
import { CLIENT_FLAG } from '../../stats/client-records.ts';
import type { CommandDirectory } from '../spec/command-info.ts';

const FLAG_LETTERS: readonly [flag: number, letter: string][] = [
  [CLIENT_FLAG.replica, 'S'],
  [CLIENT_FLAG.master, 'M'],
  [CLIENT_FLAG.monitor, 'O'],
  [CLIENT_FLAG.subscriber, 'P'],
  [CLIENT_FLAG.waiting, 'b'],
  [CLIENT_FLAG.tracking, 't'],
  [CLIENT_FLAG.brokenRedirect, 'R'],
  [CLIENT_FLAG.broadcast, 'B'],
  [CLIENT_FLAG.closing, 'A'],
  [CLIENT_FLAG.unixSocket, 'U'],
  [CLIENT_FLAG.readsReplica, 'r'],
  [CLIENT_FLAG.noEvict, 'e'],
  [CLIENT_FLAG.noTouch, 'T'],
];

/** All client flag letters that Redis and Valkey define. */
export const KNOWN_FLAG_LETTERS = 'NOSMPxbtRBAUurdieTIEc';

/** The capabilities that a client has announced with CLIENT CAPA, as letters. `all` lists every known letter. */
export const CAPABILITY_LETTERS = {
  all: 'r',
  of: (info: ClientInfo): string => ((info.flags & CLIENT_FLAG.takesRedirects) !== 0 ? 'r' : ''),
};

/**
 * Returns true if a connection is of the given client type. A connection with subscriptions is of type pubsub, not
 * normal.
 */
export function isOfType(info: ClientInfo, type: string): boolean {
  if ((info.flags & CLIENT_FLAG.replica) !== 0) return type === 'replica' || type === 'slave';
  if ((info.flags & CLIENT_FLAG.master) !== 0) return type === 'master' || type === 'primary';
  return type === ((info.flags & CLIENT_FLAG.subscriber) !== 0 ? 'pubsub' : 'normal');
}

/** Returns the `flags` field of CLIENT LIST, which is 'N' if no flag is set. */
export function flagLetters(info: ClientInfo): string {
  const { flags } = info;
  let letters = '';
  if (info.queued >= 0) letters += 'x';
  if (info.watchBroken) letters += 'd';
  for (const [flag, letter] of FLAG_LETTERS) if ((flags & flag) !== 0) letters += letter;
  return letters === '' ? 'N' : letters;
}

function wholeSeconds(fromMs: number, toMs: number): number {
  return Math.max(0, Math.floor(toMs / 1000) - Math.floor(fromMs / 1000));
}

/**
 * Formats one line of CLIENT LIST, without the trailing newline. Fields that do not apply to Skein, such as the size of
 * the static reply buffer, are 0.
 */
export function clientLine(info: ClientInfo, commands: CommandDirectory, nowMs: number): string {
  const capabilities = CAPABILITY_LETTERS.of(info);
  const command = info.commandId < 0 ? null : commands.byId[info.commandId];
  const isWriting = info.outputBytes > 0;
  return (
    `id=${info.id} addr=${info.addr} laddr=${info.laddr} fd=${info.fd} name=${info.name}` +
    ` age=${wholeSeconds(info.createdMs, nowMs)} idle=${wholeSeconds(info.lastMs, nowMs)} flags=${flagLetters(info)}` +
    ` db=${info.db} sub=${info.channels} psub=${info.patterns} ssub=${info.shardChannels} multi=${info.queued} qbuf=${info.queryBytes} qbuf-free=${info.queryFreeBytes} argv-mem=${info.argumentBytes} multi-mem=${info.queuedBytes} rbs=0 rbp=0` +
    ` obl=0 oll=${isWriting ? 1 : 0} omem=${info.outputBytes} tot-mem=${info.totalBytes} events=${isWriting ? 'rw' : 'r'}` +
    ` cmd=${command === null ? 'NULL' : command.shownName} user=${info.user} redir=${info.redirect} resp=${info.resp}` +
    ` lib-name=${info.libName} lib-ver=${info.libVersion} watch=${info.watched}` +
    ` tot-net-in=${info.readBytes} tot-net-out=${info.sentBytes} tot-cmds=${info.commands}` +
    (capabilities === '' ? '' : ` capa=${capabilities}`)
  );
}
