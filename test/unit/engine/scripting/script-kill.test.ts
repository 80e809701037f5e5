import { expect, test } from 'vitest';
import { createScriptStore, RUNS, ScriptStore } from '../../../../src/engine/scripting/script-store.ts';

const THREAD = 2;

test("when a script's first write races with SCRIPT KILL, only the earlier one succeeds", () => {
  const memory = createScriptStore();
  const [own, other] = [new ScriptStore(memory), new ScriptStore(memory)];
  own.begin(THREAD, RUNS.script, 0);
  expect([other.kill(THREAD), own.markWrite(THREAD), own.isKilled(THREAD)]).toEqual([true, false, true]);
  own.begin(THREAD, RUNS.script, 0);
  expect([own.markWrite(THREAD), other.kill(THREAD), own.isKilled(THREAD)]).toEqual([true, false, false]);
});
