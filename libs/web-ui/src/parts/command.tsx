import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";
import { commandParts } from "../values/commands";

const COPIED_CONFIRMATION_MS = 1500;

/**
 * A hook that returns `copy`, which puts a text on the clipboard, and `isCopied`, which is true for a moment
 * after a copy.
 */
export function useCopy(): { readonly copy: (text: string) => void; readonly isCopied: boolean } {
  const [isCopied, setCopied] = useState(false);
  const copy = (text: string): void => {
    const fillClipboard = (event: ClipboardEvent): void => {
      event.preventDefault();
      event.clipboardData?.setData("text/plain", text);
    };
    document.addEventListener("copy", fillClipboard);
    // Safari fires the "copy" event only while something is selected.
    getSelection()?.selectAllChildren(document.querySelector("header h1")!);
    // oxlint-disable-next-line typescript/no-deprecated -- `navigator.clipboard` needs TLS or localhost, and many clusters have neither.
    setCopied(document.execCommand("copy"));
    getSelection()?.removeAllRanges();
    document.removeEventListener("copy", fillClipboard);
    window.setTimeout(() => setCopied(false), COPIED_CONFIRMATION_MS);
  };
  return { copy, isCopied };
}

/** Shows a shell command, with a button that copies it to the clipboard. */
export function Command({ text }: { readonly text: string }): VNode {
  const { copy, isCopied } = useCopy();
  return (
    <span class="command">
      <code>{text}</code>
      <button
        type="button"
        title="Copy"
        aria-label={`${isCopied ? "Copied" : "Copy"}: ${text}`}
        onClick={() => copy(text)}
      >
        <svg viewBox="0 0 16 16" aria-hidden>
          <path d={isCopied ? "M2.5 8.5l4 4 7-8" : "M5.5 5.5h8v8h-8zM2.5 10.5v-8h8"} />
        </svg>
      </button>
    </span>
  );
}

/** Shows a text of advice, with a copy button beside each command in it. */
export function Advice({ text }: { readonly text: string }): ComponentChildren {
  return commandParts(text).map((part, index) => (index % 2 === 0 ? part : <Command text={part} />));
}
