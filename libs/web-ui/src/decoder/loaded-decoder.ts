// Replaces `@quorate/kubernetes` in the web UI's main bundle. The real functions are in the decoder script,
// which is loaded lazily. The exports below are undefined until that script has run, so only the children of
// `WithDecoder` may use them.
import { NoResponseError, readText } from "../gateway/requests";
import { ObservableValue } from "../observable-value";
import type * as Decoder from "./main";

export let compareValues: typeof Decoder.compareValues;
export let decodeValue: typeof Decoder.decodeValue;
export let describeChange: typeof Decoder.describeChange;
export let describeObject: typeof Decoder.describeObject;
export let differenceLines: typeof Decoder.differenceLines;
export let isInNamespace: typeof Decoder.isInNamespace;
export let isNamespaceName: typeof Decoder.isNamespaceName;
export let parseRegistryKey: typeof Decoder.parseRegistryKey;
export let REGISTRY_PREFIX: typeof Decoder.REGISTRY_PREFIX;

/** The global that the decoder script sets. */
declare const quorateDecoder: typeof Decoder | undefined;
/** The browser's Trusted Types API, or `undefined` in browsers that don't support it. */
declare const trustedTypes:
  { createPolicy(name: string, rules: TrustedScriptPolicy): TrustedScriptPolicy } | undefined;

interface TrustedScriptPolicy {
  createScript(code: string): string;
}

/**
 * A Trusted Types policy that lets any script pass. That is safe, because the content security policy runs
 * only the script whose hash it lists.
 */
const PASS_THROUGH_POLICY: TrustedScriptPolicy = { createScript: (code) => code };

export const isDecoderLoaded = new ObservableValue(false);

/**
 * Fetches and runs the script that decodes values. A dynamic `import()` is avoided, because it would need a
 * more permissive content security policy, and because browsers cache a failed import.
 */
export async function loadDecoder(signal: AbortSignal): Promise<void> {
  const code = await readText("web-ui-decoder.js", signal);
  const policy =
    typeof trustedTypes === "undefined"
      ? PASS_THROUGH_POLICY
      : trustedTypes.createPolicy("decoder", PASS_THROUGH_POLICY);
  const script = document.createElement("script");
  script.text = policy.createScript(code);
  document.head.append(script);
  script.remove();
  if (typeof quorateDecoder === "undefined")
    throw new NoResponseError("now runs another version, so reload this page");
  ({
    compareValues,
    decodeValue,
    describeChange,
    describeObject,
    differenceLines,
    isInNamespace,
    isNamespaceName,
    parseRegistryKey,
    REGISTRY_PREFIX,
  } = quorateDecoder);
  isDecoderLoaded.set(true);
}
