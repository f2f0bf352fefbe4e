// Stands for `@quorate/kubernetes` in the page's bundle. Its exports are set once the second script has run, so only the children of
// `WithDecoder` may use them.
import { NoAnswerError, readText } from "../gateway/requests";
import { Observed } from "../observed";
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

/** The second script sets this. */
declare const quorateDecoder: typeof Decoder | undefined;
/** Missing in browsers without Trusted Types. */
declare const trustedTypes: { createPolicy(name: string, rules: ScriptRules): ScriptRules } | undefined;

interface ScriptRules {
  createScript(code: string): string;
}

/** Any text may pass here, because the content security policy runs only the one whose hash it has. */
const RULES: ScriptRules = { createScript: (code) => code };

export const isDecoderLoaded = new Observed(false);

/** Fetches and runs the second script. `import()` would need a wider policy, and browsers remember its failure. */
export async function loadDecoder(signal: AbortSignal): Promise<void> {
  const code = await readText("web-ui-decoder.js", signal);
  const policy = typeof trustedTypes === "undefined" ? RULES : trustedTypes.createPolicy("decoder", RULES);
  const script = document.createElement("script");
  script.text = policy.createScript(code);
  document.head.append(script);
  script.remove();
  if (typeof quorateDecoder === "undefined")
    throw new NoAnswerError("now runs another version, so reload this page");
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
