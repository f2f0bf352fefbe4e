import { keyLabel } from "@quorate/inspection";
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { changeKey, type KeyVersion } from "../gateway/keys";
import type { KeyHistory } from "../gateway/watches";
import { decodePlainText } from "../values/plain-text";
import { useWrite } from "../writing";
import { submitHandler } from "./controls";
import { WriteButton, WriteFailure } from "./loaded";

/** An edit of a key's value that is not saved yet. */
interface Draft {
  /** The version at which the user began to edit. */
  readonly baseVersion: KeyVersion | undefined;
  readonly text: string;
}

export function KeyEditor({
  name,
  history: { current, versions },
  isHidden,
}: {
  readonly name: string;
  readonly history: KeyHistory;
  /** True if the value is a Kubernetes Secret that the user has not chosen to reveal. */
  readonly isHidden: boolean;
}): VNode {
  const [draft, setDraft] = useState<Draft>();
  const write = useWrite();
  const container = useFocusAfterSwitch(draft !== undefined);
  const submitKeyChange = (baseVersion: KeyVersion | undefined, value: Uint8Array | undefined): void =>
    write.submit(async () => {
      await changeKey(name, baseVersion, value);
      setDraft(undefined);
    });
  const replaceDraft = (nextDraft: Draft | undefined): void => {
    write.dismiss();
    setDraft(nextDraft);
  };
  const confirmAndDelete = (): void => {
    if (confirm(`Delete ${keyLabel(name)}?`)) submitKeyChange(current, undefined);
  };
  const currentText = current?.value ? decodePlainText(current.value) : "";
  // A value with carriage returns can't be edited, because a textarea would silently drop them.
  const isEditable = currentText !== undefined && !currentText.includes("\r") && !isHidden;
  const lastVersionBeforeDeletion = current ? undefined : versions.find(({ value }) => value !== undefined);
  return (
    <div ref={container} class="loaded">
      {draft ? (
        <form
          onSubmit={submitHandler(() =>
            submitKeyChange(draft.baseVersion, new TextEncoder().encode(draft.text)),
          )}
        >
          <textarea
            aria-label="New value"
            rows={8}
            spellcheck={false}
            value={draft.text}
            onInput={({ currentTarget }) => setDraft({ ...draft, text: currentTarget.value })}
          />
          <WriteButton write={write}>Save</WriteButton>
          <WriteButton write={write} onPress={() => replaceDraft(undefined)}>
            Cancel
          </WriteButton>
        </form>
      ) : (
        <p class="buttons">
          {isEditable && (
            <WriteButton
              write={write}
              onPress={() => replaceDraft({ baseVersion: current, text: currentText })}
            >
              {current ? "Edit" : "Create"}
            </WriteButton>
          )}
          {current && (
            <WriteButton write={write} onPress={confirmAndDelete}>
              Delete
            </WriteButton>
          )}
          {lastVersionBeforeDeletion && (
            <WriteButton
              write={write}
              onPress={() => submitKeyChange(undefined, lastVersionBeforeDeletion.value)}
            >
              Bring back revision {lastVersionBeforeDeletion.revision}
            </WriteButton>
          )}
        </p>
      )}
      <WriteFailure write={write} to="change this key" />
    </div>
  );
}

/**
 * Moves the keyboard focus when the edit form replaces the buttons, or the buttons replace the form.
 * Otherwise the focus would be lost along with the removed element.
 */
function useFocusAfterSwitch(isFormOpen: boolean): { current: HTMLDivElement | null } {
  const container = useRef<HTMLDivElement>(null);
  const wasOpen = useRef(isFormOpen);
  useLayoutEffect(() => {
    if (wasOpen.current !== isFormOpen)
      container.current!.querySelector<HTMLElement>("textarea, button")?.focus();
    wasOpen.current = isFormOpen;
  }, [isFormOpen]);
  return container;
}
