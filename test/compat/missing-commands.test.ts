/**
 * Compares the commands, subcommands and options in COMMAND DOCS with those of Redis 8.8 and Valkey 9.1. What Skein
 * lacks must be exactly what the section "Missing" of docs/guide/differences.md lists in its table.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { decodeReply, type Reply } from '../support/reply-reader.ts';
import { PROJECT_DIRECTORY, referenceServer } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';
import { InProcess } from '../unit/commands/in-process.ts';

type Docs = Map<string, Reply>;

const PEERS = [referenceServer('redis-8.8'), referenceServer('valkey-9.1')];
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

/** Returns the tokens of an argument tree, without the empty key of MIGRATE, which is no option. */
function tokensOf(docs: Docs): string[] {
  const parts = (docs.get('arguments') ?? []) as Docs[];
  return parts.flatMap((part) => [...(part.get('token') ? [String(part.get('token'))] : []), ...tokensOf(part)]);
}

/** Returns an item for each command (`CLIENT KILL`) and for each of its options (`CLIENT KILL: USER`). */
function itemsOf(commands: Reply): string[] {
  return [...(commands as Map<string, Docs>)].flatMap(([fullName, docs]) => {
    const name = fullName.replace('|', ' ');
    const items = [name, ...tokensOf(docs).map((token) => `${name}: ${token}`)];
    return [...items.map((item) => item.toUpperCase()), ...itemsOf(docs.get('subcommands') ?? new Map())];
  });
}

function ownItems(): Set<string> {
  const server = new InProcess();
  server.run('HELLO', 3);
  return new Set(itemsOf(decodeReply(Buffer.from(server.run('COMMAND', 'DOCS'), 'latin1'))));
}

function documentedItems(): string[] {
  const text = readFileSync(`${PROJECT_DIRECTORY}docs/guide/differences.md`, 'utf8');
  const [, section] = /^## Missing$(.*?)^#/ms.exec(text)!;
  return [...section.matchAll(/^\|[^|]*\| `([^`]+)` \|(.*)\|$/gm)].flatMap(([, name, rest]) => {
    const options = [...rest.matchAll(/`([^`]+)`/g)].map(([, token]) => `${name}: ${token}`);
    return options.length > 0 ? options : [name];
  });
}

describe.skipIf(PEERS.includes(null))('the list of missing commands and options', () => {
  const own = ownItems();
  const theirs = new Set<string>();

  beforeAll(async () => {
    for (const command of PEERS) {
      const client = await (await servers.start({ command: command! })).connect(3);
      for (const item of itemsOf(await client.must('COMMAND', 'DOCS'))) theirs.add(item);
    }
  });

  test('is compared with the nested options and subcommands of both servers', () => {
    for (const item of ['SET: IFDEQ', 'CLUSTER REPLICATE: ONE', 'XADD: MAXLEN'])
      expect([own.has(item), theirs.has(item)], item).toEqual([true, true]);
  });

  test('names exactly what Skein lacks', () => {
    // The options of a missing command are not listed.
    const isMissing = (item: string) => !own.has(item) && (!item.includes(': ') || own.has(item.split(': ')[0]));
    expect(documentedItems().sort()).toEqual([...theirs].filter(isMissing).sort());
  });
});
