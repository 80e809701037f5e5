import { expect, test } from 'vitest';
import { applySettings, type SettingsTargets } from '../../../../src/server/worker/settings-effects.ts';

test('after EXEC, each changed port or bind setting asks the acceptor to listen again', () => {
  let asked = 0;
  const targets = { listen: () => asked++, featureParts: [] } as unknown as SettingsTargets;
  expect(applySettings(['timeout', 'port', 'tls-port', 'bind'], targets)).toBe(null);
  expect(asked).toBe(3);
});
