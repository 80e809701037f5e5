import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { settingsTypes } from '../../../src/embedded/settings-types.ts';

test('server-settings.ts matches the settings table', () => {
  const committed = readFileSync(new URL('../../../src/embedded/server-settings.ts', import.meta.url), 'utf8');
  expect(committed).toBe(settingsTypes());
});
