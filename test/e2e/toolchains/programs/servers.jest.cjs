/** Runs under Jest, once in each environment. */
const { mkdtempSync, rmSync } = require('node:fs');
const { tmpdir } = require('node:os');
const { join } = require('node:path');
const { createServer } = require('skein-server');
const useServers = require('./use-servers.cjs');

test('servers work', () => useServers(createServer), 180_000);

test('a system error is recognized, although it comes from outside the vm context of Jest', async () => {
  const server = await createServer();
  const lines = [];
  const dir = mkdtempSync(join(tmpdir(), 'skein-removed-'));
  const failing = await createServer({ dir, appendonly: false, log: (line) => lines.push(line) });
  rmSync(dir, { recursive: true });
  await expect(failing.db.async.call('SAVE')).rejects.toMatchObject({ code: 'ERR' });
  expect(lines.join('')).toMatch(/no such file or directory/i);
  await expect(createServer({ port: server.port })).rejects.toMatchObject({ code: 'SKEIN_START_FAILED' });
  await Promise.all([server.close(), failing.close()]);
}, 180_000);

test('a running server keeps its own code after jest.resetModules()', async () => {
  jest.resetModules();
  const server = await require('skein-server').createServer({ port: false });
  jest.resetModules();
  await server.db.async.call('FT.CREATE', 'index', 'SCHEMA', 'name', 'TEXT');
  await expect(server.db.async.call('FT.SEARCH', 'index', '(')).rejects.toThrow(/syntax/i);
  await server.close();
}, 180_000);
