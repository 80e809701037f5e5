/** Converts the output of COMMAND INFO and COMMAND DOCS to a form that can be compared. */
import { expect } from 'vitest';
import { decodeReply, type Reply } from '../support/reply-reader.ts';
import { InProcess } from '../unit/commands/in-process.ts';

export type Facts = Record<string, unknown>;

const sorted = (items: Reply): Reply[] => [...(items as Reply[])].sort();

/** Adds the machine-readable properties of one COMMAND INFO entry (RESP3) and of its subcommands to `byName`. */
function infoFacts(info: Reply[], byName: Map<string, Facts>): void {
  const [name, arity, flags, first, last, step, acl, tips, keys, subcommands] = info;
  byName.set(name as string, {
    arity,
    flags: sorted(flags),
    legacyKeys: [first, last, step],
    acl: sorted(acl),
    tips: sorted(tips),
    keys: (keys as Map<Reply, Reply>[]).map((spec) => {
      const plain = plainOf(spec) as Record<string, unknown>;
      delete plain['notes'];
      return plain;
    }),
  });
  for (const subcommand of subcommands as Reply[][]) infoFacts(subcommand, byName);
}

/** Converts maps to plain objects recursively, so that assertion diffs are readable. */
function plainOf(reply: Reply): unknown {
  if (reply instanceof Map) return Object.fromEntries([...reply].map(([key, value]) => [key, plainOf(value)]));
  return Array.isArray(reply) ? reply.map(plainOf) : reply;
}

function argumentFacts(argument: Record<string, unknown>): Facts {
  const facts: Facts = { ...argument };
  delete facts['display_text'];
  if (Array.isArray(facts['arguments'])) facts['arguments'] = facts['arguments'].map(argumentFacts);
  return facts;
}

function docFacts(name: string, docs: Record<string, unknown>, byName: Map<string, Facts>): void {
  const list = docs['arguments'] as Record<string, unknown>[] | undefined;
  const history = docs['history'] as [string, string][] | undefined;
  Object.assign(byName.get(name) ?? {}, {
    since: docs['since'],
    group: docs['group'],
    doc_flags: docs['doc_flags'],
    deprecated_since: docs['deprecated_since'],
    replaced_by: docs['replaced_by'],
    history: history?.map(([version]) => version),
    arguments: list?.map(argumentFacts),
  });
  expect(docs['summary'], name).toBeTypeOf('string');
  // Redis documents no complexity for these commands.
  if (!['monitor', 'lolwut', 'psync', 'sync'].includes(name)) expect(docs['complexity'], name).toBeTypeOf('string');
  const subcommands = (docs['subcommands'] ?? {}) as Record<string, Record<string, unknown>>;
  for (const [subcommand, inner] of Object.entries(subcommands)) docFacts(subcommand, inner, byName);
}

export async function allFacts(
  call: (...words: string[]) => Promise<Reply>,
  names: string[],
): Promise<Map<string, Facts>> {
  const byName = new Map<string, Facts>();
  for (const info of (await call('COMMAND', 'INFO', ...names)) as (Reply[] | null)[]) {
    if (info !== null) infoFacts(info, byName);
  }
  const docs = plainOf(await call('COMMAND', 'DOCS', ...names)) as Record<string, Record<string, unknown>>;
  for (const [name, one] of Object.entries(docs)) docFacts(name, one, byName);
  return byName;
}

/** Returns the result of `allFacts` for an in-process Skein server. */
export function ownFacts(names: string[]): Promise<Map<string, Facts>> {
  const server = new InProcess();
  server.run('HELLO', 3);
  return allFacts(async (...words) => decodeReply(Buffer.from(server.run(...words), 'latin1')), names);
}
