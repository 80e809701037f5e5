/** To add a scenario, write its commands into a file, run this test with `--update`, and check the output by hand. */
import { expect, test } from 'vitest';
import { playTranscript, TRANSCRIPTS, transcriptPath } from '../../../simulation/raft-transcripts/transcript.ts';

test.each(TRANSCRIPTS)('the scenario %s produces its recorded transcript', async (name) => {
  await expect(playTranscript(name).actual).toMatchFileSnapshot(transcriptPath(name));
});
