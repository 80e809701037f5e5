/** Shows what string compression saves, or estimates on request what it would save. */
import { useState } from 'preact/hooks';
import {
  actualCompression,
  type CompressionAdvice,
  memoryPressure,
} from '../../../../../diagnosis/compression-advice.ts';
import { Fact, Part } from '../card-parts.tsx';
import { usePermittedCommands } from '../permitted-commands.ts';
import { Refusal } from '../refusal.tsx';
import type { ServerApi } from '../server-api.ts';
import type { InfoFields } from '../server-snapshot.ts';
import { shortBytes, shortNumber } from '../units.ts';

const STATES = { on: 'on', recommended: 'recommended', 'not-needed': 'not needed', 'little-gain': 'little gain' };

/** The commands that the server runs for a sample of keys (src/diagnosis/key-sample). */
export const SAMPLE_COMMANDS = ['info', 'client|no-touch', 'randomkey', 'type', 'memory|usage', 'getrange'];

type Estimate = CompressionAdvice | Error | 'none' | 'running' | 'no-keys';

const factor = (ratio: number): string => `${ratio.toFixed(1)} ×`;

/** Only the button starts an estimate, because it reads the values of random keys. */
export function CompressionCard({ info, api }: { info: InfoFields; api: ServerApi }) {
  const [estimate, setEstimate] = useState<Estimate>('none');
  const actual = actualCompression(info.fields);
  const commands = usePermittedCommands();
  const start = () => {
    setEstimate('running');
    api.compressionEstimate().then((advice) => setEstimate(advice ?? 'no-keys'), setEstimate);
  };
  return (
    <section class="card compression" aria-labelledby="compression">
      <header>
        <h2 id="compression">Compression</h2>
        {actual === null && SAMPLE_COMMANDS.every((name) => commands.has(name)) ? (
          <button type="button" disabled={estimate === 'running'} onClick={start}>
            Estimate
          </button>
        ) : null}
      </header>
      {actual === null ? <Estimated info={info} estimate={estimate} /> : <Actual info={info} ratio={actual.ratio} />}
    </section>
  );
}

function Actual({ info, ratio }: { info: InfoFields; ratio: number }) {
  const state = info.number('compression_converting') === 1 ? 'converting existing keys' : STATES.on;
  return (
    <Part title={`${factor(ratio)} the data in the same memory`} state={state}>
      <Fact name="Saved">{shortBytes(info.number('used_memory_uncompressed') - info.number('used_memory'))}</Fact>
      <Fact name="Compressed strings">{shortNumber(info.number('compressed_strings'))}</Fact>
      <Fact name="Their ratio">{factor(info.number('compressed_strings_ratio'))}</Fact>
    </Part>
  );
}

function Estimated({ info, estimate }: { info: InfoFields; estimate: Estimate }) {
  if (estimate instanceof Error) return <Refusal error={estimate} />;
  if (estimate === 'running') return <p class="empty">Sampling keys…</p>;
  if (estimate === 'no-keys') return <p class="empty">There are no keys.</p>;
  if (estimate === 'none' || estimate.status === 'on')
    return (
      <p class="empty">
        {memoryPressure(info.fields)} String compression is off. An estimate of its gain reads random keys for up to
        three seconds.
      </p>
    );
  return (
    <div class="part" role="status">
      <h3>
        About {factor(estimate.ratio)} the data in the same memory <span class="tag">{STATES[estimate.status]}</span>
      </h3>
      <p>{estimate.evidence}</p>
      {estimate.nextStep === null ? null : (
        <p>
          <strong>Next step:</strong> {estimate.nextStep}
        </p>
      )}
    </div>
  );
}
