import { numberText, truncateText, sizeText } from "@quorate/inspection";
import type { VNode } from "preact";
import { useMemo } from "preact/hooks";
import { readableValue, type ValueContext } from "../values/readable-value";
import { useCopy } from "./command";

const SHOWN_CHARACTERS_MAX = 200_000;
/**
 * How long the object URL of a download stays valid. The browser reads the data some time after the click.
 */
const OBJECT_URL_TTL_MS = 60_000;

/** Shows a value in full, with buttons to copy and to download it. */
export function Value({
  value,
  context,
  fileName,
}: {
  readonly value: Uint8Array;
  readonly context: ValueContext;
  readonly fileName: string;
}): VNode {
  const { key, revision, showSecrets } = context;
  const { title, text, copyText, cutBytes, hasHidden } = useMemo(
    () => readableValue(value, context),
    [value, key, revision, showSecrets],
  );
  const { copy, isCopied } = useCopy();
  const truncatedCharacterCount = text.length - SHOWN_CHARACTERS_MAX;
  return (
    <>
      <p class="buttons">
        <span class="quiet">
          {truncateText(title)}, {sizeText(value.length)}
        </span>{" "}
        {copyText !== undefined && (
          <button onClick={() => copy(copyText)}>{isCopied ? "Copied" : "Copy"}</button>
        )}{" "}
        {!hasHidden && <button onClick={() => download(value, fileName)}>Download</button>}
      </p>
      {(truncatedCharacterCount > 0 || cutBytes > 0) && (
        <p class="notice">
          This value is cut: its last{" "}
          {cutBytes > 0 ? sizeText(cutBytes) : `${numberText(truncatedCharacterCount)} characters`} are not
          shown. {copyText === undefined ? "Download gives" : "Copy and Download give"} all of it.
        </p>
      )}
      {text !== "" && <pre tabIndex={0}>{text.slice(0, SHOWN_CHARACTERS_MAX)}</pre>}
    </>
  );
}

/** Shows the lines of `differenceLines` as a coloured diff. */
export function Differences({ lines }: { readonly lines: readonly string[] }): VNode {
  return (
    <pre tabIndex={0}>
      {lines.map((line) =>
        line.startsWith("  + ") ? (
          <ins>{line}</ins>
        ) : line.startsWith("  - ") ? (
          <del>{line}</del>
        ) : (
          <span>{line}</span>
        ),
      )}
    </pre>
  );
}

/** Downloads the value's raw bytes as a file. */
function download(value: Uint8Array, fileName: string): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([new Uint8Array(value)], { type: "application/octet-stream" }));
  link.download = fileName
    .replace(/[^\w.-]+/g, "_")
    .replace(/^[_.]+/, "")
    .slice(-100);
  link.click();
  window.setTimeout(() => URL.revokeObjectURL(link.href), OBJECT_URL_TTL_MS);
}
