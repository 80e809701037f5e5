/**
 * Exercises the package features that must work under every toolchain. This file is plain JavaScript, because some
 * toolchains do not run TypeScript.
 */
const assert = process.getBuiltinModule('node:assert');
const { existsSync, mkdtempSync, rmSync } = process.getBuiltinModule('node:fs');
const { connect } = process.getBuiltinModule('node:net');
const { tmpdir } = process.getBuiltinModule('node:os');
const { join } = process.getBuiltinModule('node:path');

/** The AOF is not supported in Deno, so servers use RDB snapshots there. */
const STORAGE = 'deno' in process.versions ? { save: '3600 1' } : { appendonly: true };
const RECURSION = 'local function f(n) return 1 + f(n + 1) end return f(1)';
/** The DUMP payload of the JSON document {"a":1} in the CBOR encoding of Redis 8.8, in hex. */
const IN_CBOR = '078145e25238df912c040504a1616101000b00de5ccf754fe9c249';
const FOUND = '*2\r\n:1\r\n$6\r\nshoe:1';

/** Sends an inline command over a new socket, and resolves with the raw RESP reply. */
function send(server, command) {
  return new Promise((resolve, reject) => {
    let text = '';
    const socket = connect(server.port, server.host, () => socket.write(`AUTH ${server.password}\r\n${command}\r\nQUIT\r\n`));
    socket.on('data', (bytes) => {
      text += bytes;
    });
    socket.on('error', reject).on('close', () => resolve(text.replace(/^\+OK\r\n|\r\n\+OK\r\n$/g, '')));
  });
}

async function useServer(createServer, options) {
  const server = await createServer({ ...options, ...STORAGE, 'notify-keyspace-events': 'KEA' });
  try {
    assert.strictEqual(await send(server, 'SET kept yes'), '+OK');
    assert.strictEqual(server.db.get('kept'), 'yes');
    assert.strictEqual(await send(server, `EVAL "return #redis.call('GET', KEYS[1])" 1 kept`), ':3');
    assert.match(await send(server, `EVAL "${RECURSION}" 0`), /^-ERR .*stack overflow/);
    assert.match(await send(server, 'EVAL "local a\\nerror(\'no\')" 0'), /^-ERR user_script:2: no/);
    assert.strictEqual(await send(server, 'BLPOP nothing 0.01'), '*-1');
    assert.match(await send(server, 'INFO everything'), /aof_enabled:/);
    assert.strictEqual(await send(server, `JSON.SET list $ '["ab","cd"]'`), '+OK');
    assert.strictEqual(await send(server, `JSON.GET list '$[?(@ =~ "^c")]'`), '$6\r\n["cd"]');
    assert.strictEqual(await send(server, `RESTORE moved 0 "${IN_CBOR.replace(/../g, '\\x$&')}"`), '+OK');
    assert.strictEqual(await send(server, 'JSON.GET moved'), '$7\r\n{"a":1}');
    assert.strictEqual(await send(server, 'BF.ADD seen ab'), ':1');
    assert.strictEqual(await send(server, 'VADD near VALUES 2 1 0 east'), ':1');
    assert.strictEqual(await send(server, 'FT.CREATE shoes ON JSON PREFIX 1 shoe: SCHEMA $.name AS name TEXT'), '+OK');
    assert.strictEqual(await server.db.async.call('JSON.SET', 'shoe:1', '$', '{"name":"running"}'), 'OK');
    assert.strictEqual(await send(server, 'FT.SEARCH shoes run NOCONTENT'), FOUND);
    assert.strictEqual(await send(server, 'FT.SEARCH shoes runningen NOCONTENT LANGUAGE german'), FOUND);
    assert.strictEqual(await send(server, 'SAVE'), '+OK');
    assert.ok(existsSync(join(options.dir, 'dump.rdb')));
  } finally {
    await server.close();
  }
  await assert.rejects(server.flush(), { code: 'SKEIN_SERVER_CLOSED' });
  const again = await createServer({ dir: options.dir, ...STORAGE });
  assert.strictEqual(again.db.get('kept'), 'yes');
  again.db.hset('user', { name: 'Ada' });
  assert.strictEqual(again.db.hgetall('user').name, 'Ada');
  assert.strictEqual(again.db.call('JSON.GET', 'list', '$[0]'), '["ab"]');
  assert.strictEqual(await send(again, 'FT.SEARCH shoes run NOCONTENT'), FOUND);
  await again.close();
}

/** Resolves with 'works', or rejects. */
module.exports = async function useServers(createServer) {
  for (const ownThread of [false, true]) {
    const dir = mkdtempSync(join(tmpdir(), 'skein-toolchain-'));
    try {
      await useServer(createServer, { dir, ownThread });
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  }
  return 'works';
};
