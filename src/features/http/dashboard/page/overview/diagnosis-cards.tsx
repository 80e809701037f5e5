/** Shows the result of src/diagnosis, which `skein tune --live` also prints. */
import { type Diagnosis, statusHeadline } from '../../../../../diagnosis/diagnose.ts';
import { SCOPE } from '../../../../../diagnosis/problems/problems.ts';
import { usePermittedCommands } from '../permitted-commands.ts';

/** Shows the problems and the bottleneck side by side. `diagnosis` is null while there are too few snapshots. */
export function DiagnosisCards({ diagnosis }: { diagnosis: Diagnosis | null }) {
  return (
    <div class="diagnosis">
      <ProblemsCard diagnosis={diagnosis} />
      <LimitCard limit={diagnosis?.limit ?? null} evidence={diagnosis?.evidence ?? []} />
    </div>
  );
}

function ProblemsCard({ diagnosis }: { diagnosis: Diagnosis | null }) {
  return (
    <section class="card limit" aria-label="Problems">
      <header>
        <h2>{diagnosis === null ? 'Looking for problems…' : statusHeadline(diagnosis)}</h2>
      </header>
      {diagnosis?.status === 'no-known-problem' ? <p class="part">{SCOPE.join(' ')}</p> : null}
      {diagnosis?.problems.map(({ kind, severity, evidence, nextStep }, i) => (
        <div key={i} class="part">
          <h3>
            {kind} <span class={severity === 'critical' ? 'tag bad' : 'tag'}>{severity}</span>
          </h3>
          <p>{evidence}</p>
          <p>
            <strong>Next step:</strong> {nextStep}
          </p>
        </div>
      ))}
    </section>
  );
}

function LimitCard({ limit, evidence }: Pick<Diagnosis, 'limit' | 'evidence'>) {
  const permitted = usePermittedCommands();
  return (
    <section class="card limit" aria-label="Diagnosis">
      <header>
        <h2>{limit?.headline ?? 'Looking for the bottleneck…'}</h2>
      </header>
      <div class="part">
        {limit === null ? null : (
          <>
            <p>{limit.reason}</p>
            <p>
              <strong>Next step:</strong> {limit.nextStep}{' '}
              {limit.kind === 'hot-shard' && permitted.has('hotkeys|start') ? (
                <a href="#/hot-spots">Track keys</a>
              ) : null}
              {limit.kind === 'slow-command' && permitted.has('slowlog|get') ? (
                <a href="#/hot-spots">Open the slow log</a>
              ) : null}
            </p>
            <details>
              <summary>Evidence</summary>
              {evidence.map((line, i) => (
                <p key={i}>{line}</p>
              ))}
            </details>
          </>
        )}
      </div>
    </section>
  );
}
