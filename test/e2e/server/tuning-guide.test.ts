/** Runs the example sessions of docs/guide/tuning.md and compares the replies with those in the guide. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { PROJECT_DIRECTORY, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';

const SECTIONS = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/tuning.md'), 'utf8').split(/^##+ /m);

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function codeBlocks(heading: string): string[] {
  const section = SECTIONS.find((text) => text.startsWith(`${heading}\n`))!;
  return Array.from(section.matchAll(/^```text\n(.*?)^```/gms), ([, block]) => block);
}

/** Runs each `> command` of a block. The following line is the expected reply, in which `…` matches any text. */
async function replay(client: RespClient, block: string): Promise<void> {
  expect(block).toMatch(/^(> .+\n.+\n)+$/);
  for (const [, command, expected] of block.matchAll(/^> (.+)\n(.+)/gm)) {
    const words = Array.from(command.matchAll(/"(.*?)"|\S+/g), ([word, quoted]) => quoted ?? word);
    const reply = await client.call(...words);
    const text = reply instanceof ReplyError ? reply.message : [reply as unknown].flat(4).join(' ');
    const pattern = expected.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&').replaceAll('…', '.*');
    expect(text.replaceAll('\r\n', ' '), command).toMatch(new RegExp(`^${pattern}$`));
  }
}

test('the shard-appendfsync example gives the replies shown, and its policy survives a restart', async () => {
  const [config, ...sessions] = codeBlocks('shard-appendfsync');
  const server = await servers.start({ command: SKEIN, config, hasDefaults: true });
  await replay(await server.connect(), sessions.join(''));
  await server.kill();
  const rewritten = readFileSync(join(server.directory, 'server.conf'), 'utf8');
  const client = await servers.add(await server.restart({ config: rewritten })).connect();
  expect(String(await client.must('KEYSHARD', '{orders}:1002'))).toMatch(/,fsync,always$/);
});

test('the HOTKEYS recipe finds the hot key by a wide margin', async () => {
  const [start, read] = codeBlocks('Find a hot key');
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 4 } });
  const client = await server.connect();
  await replay(client, start);
  for (let batch = 0; batch < 40; batch++)
    await client.pipeline(Array.from({ length: 1000 }, (_, i) => ['INCR', i % 5 ? `page:${batch}:${i}` : 'page:home']));
  await replay(client, read);
  const [report] = (await client.must('HOTKEYS', 'GET')) as unknown[][];
  const [, hotBytes, , nextBytes] = report[report.indexOf('by-net-bytes') + 1] as number[];
  expect(hotBytes).toBeGreaterThan(4 * nextBytes);
});
