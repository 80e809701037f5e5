/** The test suites of other projects: JSONTestSuite, and the compliance suite of JSONPath (RFC 9535). */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { outsideData } from '../../../support/outside-data.ts';
import { JsonServer } from './json-server.ts';

const { directory: SUITES, isThere: ARE_THERE, note: WITHOUT } = outsideData('json');
const TAR_BLOCK = 512;

const unpacked = (name: string): Buffer => gunzipSync(readFileSync(join(SUITES, name)));

function* filesOf(tar: Buffer): Iterable<[string, Buffer]> {
  for (let at = 0; tar[at] !== 0;) {
    const name = tar.toString('latin1', at, tar.indexOf(0, at));
    const bytes = Number.parseInt(tar.toString('latin1', at + 124, at + 136), 8);
    at += TAR_BLOCK;
    yield [name, tar.subarray(at, at + bytes)];
    at += Math.ceil(bytes / TAR_BLOCK) * TAR_BLOCK;
  }
}

interface PathCase {
  readonly name: string;
  readonly selector: string;
  readonly document?: unknown;
  readonly invalid_selector?: true;
  readonly result?: unknown;
  readonly results?: unknown[];
}

/**
 * Runs a case. Returns `agrees`, or the kind of difference if docs/guide/json.md lists it, or otherwise the name of the
 * case.
 */
function outcomeOf(
  server: JsonServer,
  { name, selector, document, invalid_selector, result, results }: PathCase,
): string {
  server.call('JSON.SET', 'doc', '$', JSON.stringify(document ?? null));
  const reply = String(server.call('JSON.GET', 'doc', selector));
  const isRefused = reply.startsWith('-ERR');
  if (invalid_selector) return isRefused ? 'agrees' : 'accepts more spellings';
  if (isRefused) return /\b(length|count|match|search|value)\(/.test(selector) ? 'has no functions' : name;
  return (results ?? [result]).some((one) => isDeepStrictEqual(one, JSON.parse(reply))) ? 'agrees' : name;
}

describe.runIf(ARE_THERE)(`suites of other projects${WITHOUT}`, () => {
  test.each([8, undefined])('JSON.SET passes JSONTestSuite, with pieces of %s bytes', (pieceBytes) => {
    const server = new JsonServer(pieceBytes);
    const counts: Record<string, number> = { y: 0, n: 0, i: 0 };
    for (const [name, text] of filesOf(unpacked('json-test-suite.tar.gz'))) {
      const reply = String(server.call('JSON.SET', 'doc', '$', text));
      counts[name[0]]++;
      expect(reply, name).toMatch(
        { y: /^OK$/, n: /^-ERR .*(column \d+|UTF-8)$/, i: /^(OK|-ERR .*(\d|UTF-8))$/ }[name[0]]!,
      );
      if (reply === 'OK')
        expect(JSON.parse(String(server.call('JSON.GET', 'doc'))), name).toEqual(JSON.parse(String(text)));
    }
    expect(counts).toEqual({ y: 95, n: 188, i: 35 });
  });

  test.each([8, undefined])('the JSONPath suite has only known deviations, with pieces of %s bytes', (pieceBytes) => {
    const server = new JsonServer(pieceBytes);
    const { tests } = JSON.parse(String(unpacked('jsonpath-cts.json.gz'))) as { tests: PathCase[] };
    const counts: Record<string, number> = {};
    for (const outcome of tests.map((one) => outcomeOf(server, one))) counts[outcome] = (counts[outcome] ?? 0) + 1;
    expect(counts).toEqual({ agrees: 478, 'accepts more spellings': 142, 'has no functions': 83 });
  });
});
