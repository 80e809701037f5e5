/** Replies of FEED READ, as tests use them. */
import { ReplyError } from '../../support/reply-reader.ts';
import type { Argument, RespClient } from '../../support/resp-client.ts';

export type Change = [db: number, keys: string[], command: string[]];
export type Entry = [position: string, changes: Change[]];
export type Page = [next: string, entries: Entry[], behind: number];

export async function readFeed(client: RespClient, position: string, ...options: Argument[]): Promise<Page> {
  return (await client.must('FEED', 'READ', position, ...options)) as Page;
}

export async function currentPosition(client: RespClient): Promise<string> {
  return (await readFeed(client, '$'))[0];
}

/** Returns the code of an error reply, or 'no error'. */
export function codeOf(reply: unknown): string {
  return reply instanceof ReplyError ? reply.message.split(' ')[0] : 'no error';
}

/** Returns the commands of each entry, as lines. */
export function linesOf([, entries]: Page): string[][] {
  return entries.map(([, changes]) => changes.map(([, , command]) => command.join(' ')));
}

export function offsetOf(position: string): number {
  return Number(position.split('-')[1]);
}

export function moved(position: string, bytes: number): string {
  return `${position.split('-')[0]}-${offsetOf(position) + bytes}`;
}
