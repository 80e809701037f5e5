import { expect, test } from 'vitest';
import { SettingsStore } from '../../../../src/config/settings-store.ts';
import { describeFailedRecord } from '../../../../src/engine/dispatch/run/record-applier.ts';
import { Log } from '../../../../src/engine/stats/log.ts';
import { Args } from '../../../../src/resp/args.ts';
import { InProcess } from '../../commands/in-process.ts';

const NOW_MS = Date.UTC(2026, 2, 7, 8, 15, 2, 42);

function logWith(settings: Record<string, string>): { log: Log; lines: string[] } {
  const lines: string[] = [];
  const store = new SettingsStore(SettingsStore.create(settings));
  return {
    log: new Log(
      7,
      () => NOW_MS,
      (line) => lines.push(line),
      store,
    ),
    lines,
  };
}

test('in JSON and logfmt, an entry is one line whatever its text is', () => {
  const message = 'a "b"\n\\ é';
  const common = { loglevel: 'verbose', 'log-timestamp-format': 'milliseconds' };
  const [json, logfmt] = ['json', 'logfmt'].map((format) => {
    const { log, lines } = logWith({ ...common, 'log-format': format });
    log.line('debug', 'below the level');
    log.line('verbose', message);
    return lines.join('');
  });
  expect(json.indexOf('\n')).toBe(json.length - 1);
  expect(JSON.parse(json)).toEqual({ pid: 7, role: 'primary', timestamp: `${NOW_MS}`, level: 'info', message });
  expect(logfmt).toBe(`pid=7 role=primary timestamp="${NOW_MS}" level=info message="a \\"b\\"\\n\\\\ é"\n`);
});

test('an ISO 8601 timestamp includes the UTC offset, and a replica logs the role S', () => {
  const { log, lines } = logWith({ 'log-timestamp-format': 'iso8601' });
  log.isReplica = () => true;
  log.line('warning', 'text');
  const [, time] = /^7:S (\S+[+-]\d\d:\d\d) # text\n$/.exec(lines[0])!;
  expect(Date.parse(time)).toBe(NOW_MS);
});

test.each([
  ['no', true],
  ['yes', false],
])('with hide-user-data-from-log %s, errors name keys: %s', (hides, isShown) => {
  const { log, lines } = logWith({ 'hide-user-data-from-log': hides });
  log.line('warning', "values of form 99 are not known (key 'a') secret'). Advice.");
  log.line('notice', `skipping empty key: ${log.userData('secret')}`);
  const { router, commands } = new InProcess().parts().executor;
  const executor = { router, hidesUserData: () => !isShown } as Parameters<typeof describeFailedRecord>[0];
  const args = Args.of('lset', 'secret', '0', 'x');
  lines.push(describeFailedRecord(executor, commands.lookupOwn(args), args, 1, 'ERR no such key'));
  lines.push(describeFailedRecord(executor, null, Args.of('xclaim'), 1, "NOGROUP No such key 'secret'"));
  expect(lines.map((line) => line.includes('secret'))).toEqual(lines.map(() => isShown));
  expect(lines[2]).toMatch(/^LSET .*in database 1: ERR no such key$/);
});

test('with hide-user-data-from-log, an internal error is logged with its stack and a redacted message', () => {
  const { log, lines } = logWith({ 'hide-user-data-from-log': 'yes' });
  for (const fail of [() => BigInt('secret\nsecret'), () => Buffer.alloc('secret' as never)]) {
    try {
      fail();
    } catch (error) {
      log.line('warning', `Internal error in get: ${(error as Error).stack}`);
    }
  }
  const report = expect.stringMatching(/in get: \w+Error( \[\w+\])?: \*redacted\*\n {4}at .*log\.test\.ts/s);
  expect(lines).toEqual([report, report]);
  expect(lines.join()).not.toContain('secret');
  const crash = '=== TypeError: secret\n------ STACK TRACE ------\n(not known)';
  expect(log.shown(crash)).toBe(crash.replace('secret', '*redacted*'));
});

test('redacting a very long text that repeats a pattern does not stall the log', () => {
  const { log } = logWith({ 'hide-user-data-from-log': 'yes' });
  const text = "(key '".repeat(1_000_000);
  expect(log.shown(text) === text).toBe(true);
  expect(log.shown('TypeError: '.repeat(500_000))).toBe('TypeError: *redacted*');
});

test('lines that cannot be written are counted, and reported before the next line that can', () => {
  const lines: string[] = [];
  let isFull = true;
  const write = (line: string) => {
    if (isFull) throw new Error('ENOSPC');
    lines.push(JSON.parse(line).message);
  };
  const log = new Log(7, () => NOW_MS, write, new SettingsStore(SettingsStore.create({ 'log-format': 'json' })));
  for (const level of ['notice', 'debug', 'warning'] as const) log.line(level, 'lost');
  log.reportLoss();
  isFull = false;
  log.line('notice', 'kept');
  log.reportLoss();
  expect(lines).toEqual(['2 log lines were lost: ENOSPC', 'kept']);
});
