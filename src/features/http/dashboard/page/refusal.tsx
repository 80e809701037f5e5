import { CommandError } from './server-api.ts';

/** Shows an error in place of a result. */
export function Refusal({ error }: { error: Error }) {
  const isForbidden = error instanceof CommandError && error.isForbidden;
  return (
    <p class="empty problem" role="alert">
      {isForbidden ? 'This user does not have permission to do this. ' : ''}
      {error.message}
    </p>
  );
}
