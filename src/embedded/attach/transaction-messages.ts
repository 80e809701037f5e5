/**
 * The protocol of `db.transaction()` between a caller and a server on another thread. Each message is one RESP value.
 *
 *   caller                                        server
 *   +BEGIN <timeout ms> [<session> <number>]  ──► +BEGUN, or an end message with the error
 *   +SELECT <db>                              ──► no reply
 *   a command                                 ──► its reply
 *   +COMMIT or +ROLLBACK                      ──► an end message
 *
 * An end message is a push whose only element is the reply of EXEC. After an abort the server sends it unsolicited,
 * and ignores the caller's messages until the next BEGIN. `session` and `number` are the arguments of CLIENT ONCE.
 */
import { joinBuffers } from '../../../native-free-shm/available-memory.ts';

export const BEGUN = Buffer.from('+BEGUN\r\n');
const END_HEADER = Buffer.from('>1\r\n');

const PLUS = '+'.charCodeAt(0);

/** Encodes a control message, such as BEGIN or COMMIT, as a RESP simple string. */
export function controlMessage(...words: (string | number)[]): Buffer {
  return Buffer.from(`+${words.join(' ')}\r\n`, 'latin1');
}

/** Returns true if the message at `start` is a control message rather than a command. */
export function isControlMessage(buf: Buffer, start = 0): boolean {
  return buf[start] === PLUS;
}

/** Splits a control message into its verb and arguments. */
export function controlWords(message: Buffer): string[] {
  return message.toString('latin1', 1, message.length - 2).split(' ');
}

/** Encodes the end message for a reply of EXEC. */
export function endMessage(execReply: Buffer): Buffer {
  return joinBuffers([END_HEADER, execReply]);
}

/** Returns the reply of EXEC in an end message, or null for any other message. */
export function execReplyOf(message: Buffer): Buffer | null {
  return message[0] === END_HEADER[0] ? message.subarray(END_HEADER.length) : null;
}
