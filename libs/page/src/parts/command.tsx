import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { commandParts } from "../values/commands";

const CONFIRMATION_MS = 1500;

/** A command with a button that copies it. */
export function Command({ text }: { readonly text: string }): VNode {
  const code = useRef<HTMLElement>(null);
  const [isCopied, setCopied] = useState(false);
  const copy = (): void => {
    getSelection()?.selectAllChildren(code.current!);
    // oxlint-disable-next-line typescript/no-deprecated -- `navigator.clipboard` needs TLS or localhost, and many clusters have neither.
    if (!document.execCommand("copy")) return;
    getSelection()?.removeAllRanges();
    setCopied(true);
    window.setTimeout(() => setCopied(false), CONFIRMATION_MS);
  };
  return (
    <span class="command">
      <code ref={code}>{text}</code>
      <button
        type="button"
        title="Copy"
        aria-label={`${isCopied ? "Copied" : "Copy"}: ${text}`}
        onClick={copy}
      >
        <svg viewBox="0 0 16 16" aria-hidden>
          <path d={isCopied ? "M2.5 8.5l4 4 7-8" : "M5.5 5.5h8v8h-8zM2.5 10.5v-8h8"} />
        </svg>
      </button>
    </span>
  );
}

/** Advice whose commands can be copied. */
export function Advice({ text }: { readonly text: string }): ComponentChildren {
  return commandParts(text).map((part, at) => (at % 2 === 0 ? part : <Command text={part} />));
}
