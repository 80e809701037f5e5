/** A dialog that confirms a change and asks for the values that it needs. */
import { useEffect, useRef, useState } from 'preact/hooks';

export interface ActionField {
  readonly label: string;
  readonly value?: string;
  readonly isLong?: boolean;
  readonly hint?: string;
}

export interface Action {
  readonly title: string;
  readonly text?: string;
  readonly fields?: readonly ActionField[];
  /**
   * A drop-down list, with the additional fields of each option. In `run`, their values follow the values of `fields`.
   */
  readonly choice?: { readonly label: string; readonly fields: Readonly<Record<string, readonly ActionField[]>> };
  /** The label of the confirm button. */
  readonly confirm: string;
  /** True if the action destroys data. */
  readonly isDangerous?: boolean;
  /**
   * Runs the action with the values of the fields and the chosen option. If it fails, the dialog stays open and shows
   * the error.
   */
  readonly run: (values: string[], chosen: string) => Promise<unknown>;
}

interface ActionDialogProps {
  readonly action: Action;
  readonly onClose: () => void;
}

/** Opens as a modal dialog at once. `onClose` is called after the action has succeeded, and also if it is cancelled. */
export function ActionDialog({ action, onClose }: ActionDialogProps) {
  const { title, text, choice, confirm, isDangerous = false } = action;
  const options = Object.keys(choice?.fields ?? {});
  const [chosen, setChosen] = useState(options[0] ?? '');
  const fields = [...(action.fields ?? []), ...(choice?.fields[chosen] ?? [])];
  const dialog = useRef<HTMLDialogElement>(null);
  const [failure, setFailure] = useState('');
  const [isBusy, setIsBusy] = useState(false);
  useEffect(() => dialog.current?.showModal(), []);

  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    setIsBusy(true);
    try {
      // A form converts line breaks to CRLF, so convert them back.
      await action.run(
        fields.map((_, i) => String(form.get(`field${i}`)).replaceAll('\r\n', '\n')),
        chosen,
      );
      dialog.current?.close();
    } catch (error) {
      setFailure((error as Error).message);
      setIsBusy(false);
    }
  };

  return (
    <dialog ref={dialog} onClose={onClose} aria-labelledby="action-title">
      <form onSubmit={submit}>
        <h2 id="action-title">{title}</h2>
        {text === undefined ? null : <p>{text}</p>}
        {choice === undefined ? null : (
          <label>
            {choice.label}
            <select value={chosen} onChange={(event) => setChosen(event.currentTarget.value)}>
              {options.map((option) => (
                <option key={option}>{option}</option>
              ))}
            </select>
          </label>
        )}
        {fields.map((field, i) => (
          // biome-ignore lint/a11y/noLabelWithoutControl: it contains one of the two
          <label key={field.label}>
            {field.label}
            {field.isLong ? (
              <textarea name={`field${i}`} rows={8} spellcheck={false} defaultValue={field.value ?? ''} />
            ) : (
              <input name={`field${i}`} spellcheck={false} autocomplete="off" defaultValue={field.value ?? ''} />
            )}
            {field.hint === undefined ? null : <span class="quiet">{field.hint}</span>}
          </label>
        ))}
        <p class="problem" role="alert">
          {failure}
        </p>
        <div class="buttons">
          <button type="button" onClick={() => dialog.current?.close()}>
            Cancel
          </button>
          <button type="submit" class={isDangerous ? 'main danger' : 'main'} disabled={isBusy}>
            {confirm}
          </button>
        </div>
      </form>
    </dialog>
  );
}
