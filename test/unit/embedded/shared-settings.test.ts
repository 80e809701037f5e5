import '../../../src/features/list.ts';
import { expect, test } from 'vitest';
import { type ExplicitSettings, inheritFromUntrusted } from '../../../src/embedded/join/shared-settings.ts';

test.each([
  ['dir', '/etc'],
  ['dir', '.'],
  ['appenddirname', '/etc'],
  ['appendfilename', '../../x'],
  ['appendfilename', '..\u012fx'],
  ['appendfilename', [46, 46, 47]],
  ['requirepass-file', '/etc/shadow'],
  ['masterauth-file', '/etc/shadow'],
])('%s %j from a forged welcome is not inherited', (...setting) => {
  const inherited = [setting, ['hz', 20]] as ExplicitSettings;
  expect(inheritFromUntrusted(inherited, [])).toMatchObject({ settings: [['hz', 20]] });
});
