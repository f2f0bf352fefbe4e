import { keyLabel } from "@quorate/inspection";
import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { changeKey, type KeyVersion } from "../gateway/keys";
import type { KeyHistory } from "../gateway/watches";
import { decodePlainText } from "../values/plain-text";
import { useWrite } from "../writing";
import { submitHandler } from "./controls";
import { WriteButton, WriteFailure } from "./loaded";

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
  /** The value is a Secret that the user has not asked to see. */
  readonly isHidden: boolean;
}): VNode {
  const [draft, setDraft] = useState<Draft>();
  const write = useWrite();
  const container = useFocusAfterSwitch(draft !== undefined);
  const change = (baseVersion: KeyVersion | undefined, value: Uint8Array | undefined): void =>
    write.submit(async () => {
      await changeKey(name, baseVersion, value);
      setDraft(undefined);
    });
  const edit = (nextDraft: Draft | undefined): void => {
    write.dismiss();
    setDraft(nextDraft);
  };
  const remove = (): void => {
    if (confirm(`Delete ${keyLabel(name)}?`)) change(current, undefined);
  };
  const text = current?.value ? decodePlainText(current.value) : "";
  // A text field would silently drop carriage returns.
  const isEditable = text !== undefined && !text.includes("\r") && !isHidden;
  const deleted = current ? undefined : versions.find(({ value }) => value !== undefined);
  return (
    <div ref={container} class="loaded">
      {draft ? (
        <form onSubmit={submitHandler(() => change(draft.baseVersion, new TextEncoder().encode(draft.text)))}>
          <textarea
            aria-label="New value"
            rows={8}
            spellcheck={false}
            value={draft.text}
            onInput={({ currentTarget }) => setDraft({ ...draft, text: currentTarget.value })}
          />
          <WriteButton write={write}>Save</WriteButton>
          <WriteButton write={write} onPress={() => edit(undefined)}>
            Cancel
          </WriteButton>
        </form>
      ) : (
        <p class="buttons">
          {isEditable && (
            <WriteButton write={write} onPress={() => edit({ baseVersion: current, text })}>
              {current ? "Edit" : "Create"}
            </WriteButton>
          )}
          {current && (
            <WriteButton write={write} onPress={remove}>
              Delete
            </WriteButton>
          )}
          {deleted && (
            <WriteButton write={write} onPress={() => change(undefined, deleted.value)}>
              Bring back revision {deleted.revision}
            </WriteButton>
          )}
        </p>
      )}
      <WriteFailure write={write} to="change this key" />
    </div>
  );
}

/**
 * Moves the focus when the form and the buttons replace each other. It would otherwise be lost with the
 * removed element.
 */
function useFocusAfterSwitch(isOpen: boolean): { current: HTMLDivElement | null } {
  const container = useRef<HTMLDivElement>(null);
  const wasOpen = useRef(isOpen);
  useLayoutEffect(() => {
    if (wasOpen.current !== isOpen)
      container.current!.querySelector<HTMLElement>("textarea, button")?.focus();
    wasOpen.current = isOpen;
  }, [isOpen]);
  return container;
}
