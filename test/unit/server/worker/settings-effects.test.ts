import { expect, test } from 'vitest';
import { applySettings, type SettingsTargets } from '../../../../src/server/worker/settings-effects.ts';

test('after EXEC, the acceptor is asked to listen as the settings say', () => {
  let asked = 0;
  const targets = { listen: () => asked++, featureParts: [] } as unknown as SettingsTargets;
  expect(applySettings(['timeout', 'port', 'tls-port', 'bind'], targets)).toBe(null);
  expect(asked).toBe(3);
});
