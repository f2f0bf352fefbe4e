import { shortened } from "@quorate/inspection";
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { changeKey, type Version } from "../gateway/keys";
import { plainTextOf } from "../values/plain-text";
import type { KeyHistory } from "./key-history";
import { Failure, submitted } from "./layout";

interface Draft {
  /** The version at which the user began to edit. */
  readonly seen: Version | undefined;
  readonly text: string;
}

export function KeyEditor({
  name,
  history,
  changed,
}: {
  readonly name: string;
  readonly history: KeyHistory;
  readonly changed: () => void;
}): VNode {
  const { current, versions } = history;
  const [draft, setDraft] = useState<Draft>();
  const [error, setError] = useState<Error>();
  const write = (seen: Version | undefined, value: Uint8Array | undefined): void => {
    setError(undefined);
    changeKey(name, seen, value).then(
      () => {
        setDraft(undefined);
        changed();
      },
      (failure: unknown) => setError(failure as Error),
    );
  };
  const remove = (): void => {
    if (confirm(`Delete ${shortened(name)}?`)) write(current, undefined);
  };
  const text = current?.value ? plainTextOf(current.value) : "";
  const deleted = current ? undefined : versions.find(({ value }) => value !== undefined);
  return (
    <>
      {draft ? (
        <form onSubmit={submitted(() => write(draft.seen, new TextEncoder().encode(draft.text)))}>
          <textarea
            aria-label="New value"
            rows={8}
            spellcheck={false}
            value={draft.text}
            onInput={({ currentTarget }) => setDraft({ ...draft, text: currentTarget.value })}
          />
          <button>Save</button>
          <button type="button" onClick={() => setDraft(undefined)}>
            Cancel
          </button>
        </form>
      ) : (
        <p class="buttons">
          {/* A text field would silently drop carriage returns. */}
          {text !== undefined && !text.includes("\r") && (
            <button onClick={() => setDraft({ seen: current, text })}>{current ? "Edit" : "Create"}</button>
          )}
          {current && <button onClick={remove}>Delete</button>}
          {deleted && (
            <button onClick={() => write(undefined, deleted.value)}>
              Bring back revision {deleted.revision}
            </button>
          )}
        </p>
      )}
      <Failure to="change this key" error={error} />
    </>
  );
}
