import { expect, test } from 'vitest';
import { SettingsStore } from '../../../../src/config/settings-store.ts';
import { OomScore } from '../../../../src/server/main/oom-score.ts';

test('a score that the kernel refuses fails the CONFIG SET that asked for it, and no other', () => {
  const storeOf = (values: string) =>
    new SettingsStore(SettingsStore.create({ 'oom-score-adj': 'yes', 'oom-score-adj-values': values }));
  let store = storeOf('-5 0 0');
  const settings = { text: (name) => store.text(name) } as SettingsStore;
  const [written, logged]: string[][] = [[], []];
  const writeText = (_: string, text: string) => {
    if (Number(text) < 100) throw Object.assign(new Error('EACCES'), { syscall: 'write' });
    written.push(text);
  };
  const log = { isReplica: () => false, line: (_: string, text: string) => void logged.push(text) };
  const score = new OomScore(settings, { readToEnd: () => Buffer.from('100\n'), writeText }, log);
  expect([score.applySettings(), logged.length]).toEqual([null, 1]);
  store = storeOf('-6 0 0');
  // The periodic task may see the change first.
  score.update();
  expect(score.applySettings()).toBe('EACCES');
  store = storeOf('7 0 0');
  expect([score.applySettings(), written]).toEqual([null, ['107\n']]);
  score.settle(true);
  // Another setting of the same CONFIG SET fails. The old score returns before the settings are undone.
  store = storeOf('9 0 0');
  expect(score.applySettings()).toBeNull();
  score.settle(false);
  score.update();
  expect(written).toEqual(['107\n', '109\n', '107\n']);
});
