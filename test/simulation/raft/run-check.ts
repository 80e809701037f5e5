/**
 * Runs one check in its own process, which may have planted faults, and prints the result:
 * `run-check.ts <kind> <name>`.
 */
import { playTranscript } from '../raft-transcripts/transcript.ts';
import { type StoryName, tellStory } from './driver-stories.ts';
import { MODEL_PARTS } from './model-database.ts';
import { Coverage, runSeed } from './simulation-run.ts';

const CHECKS: Record<string, (name: string) => unknown> = {
  transcript(name) {
    const { expected, actual } = playTranscript(name);
    const lines = expected.split('\n');
    const different = actual.split('\n').find((line, i) => line !== lines[i]);
    if (different !== undefined) throw new Error(different);
  },
  story: (name) => tellStory(name as StoryName, MODEL_PARTS),
  'real story': async (name) => tellStory(name as StoryName, (await import('./real-database.ts')).REAL_PARTS),
  seeds(count) {
    for (let seed = 1; seed <= Number(count); seed++) runSeed(seed, MODEL_PARTS, new Coverage());
  },
};

try {
  await CHECKS[process.argv[2]](process.argv[3]);
  console.log('nothing found');
} catch (error) {
  console.log((error as Error).message);
}
