/** Shows the result of src/diagnosis, which `skein tune --live` also prints. */
import type { Diagnosis } from '../../../../../diagnosis/limit.ts';

/**
 * Shows the bottleneck, its cause and the suggested next step. `diagnosis` is null while there are too few snapshots.
 */
export function LimitCard({ diagnosis }: { diagnosis: Diagnosis | null }) {
  return (
    <section class="card limit" aria-label="Diagnosis">
      <header>
        <h2>{diagnosis?.headline ?? 'Looking for the bottleneck…'}</h2>
      </header>
      <div class="part">
        {diagnosis === null ? null : (
          <>
            <p>{diagnosis.reason}</p>
            <p>
              <strong>Next step:</strong> {diagnosis.nextStep}{' '}
              {diagnosis.kind === 'hot-shard' ? <a href="#/hot-spots">Track keys</a> : null}
              {diagnosis.kind === 'slow-command' ? <a href="#/hot-spots">Open the slow log</a> : null}
            </p>
            <details>
              <summary>Evidence</summary>
              {diagnosis.evidence.map((line, i) => (
                <p key={i}>{line}</p>
              ))}
            </details>
          </>
        )}
      </div>
    </section>
  );
}
