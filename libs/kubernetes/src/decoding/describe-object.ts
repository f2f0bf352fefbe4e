import { printable } from "@quorate/base";
import { objectAt, textAt, type JsonObject } from "../json/json";
import { yamlText } from "../json/yaml-text";
import { decodeValue } from "./decode-value";
import { isKeyOfSecret, secretPaths, redact } from "./secrets";

export interface DisplayOptions {
  /**
   * If true, the data of a Kubernetes Secret are shown, and so are annotations that contain a copy of that
   * data.
   */
  readonly showSecrets?: boolean | undefined;
  /** The API server's key prefix, if it isn't `/registry/`. */
  readonly prefix?: string | undefined;
}

/** A stored value, formatted for display. Control characters are escaped. */
export interface ObjectDescription {
  /** A one-line heading for the object, such as `Deployment shop/api (apps/v1)`. */
  readonly title: string;
  /** The object as YAML. Empty if it can't be read. */
  readonly text: string;
  /** The object that `text` shows. */
  readonly object: JsonObject | undefined;
  /** True if secret parts of the object were hidden. The option `showSecrets` would reveal them. */
  readonly hasHidden: boolean;
}

/**
 * Formats a value as `kubectl get -o yaml` shows it. Returns `undefined` if Kubernetes didn't write the
 * value.
 *
 * @param options `revision` is the key's mod revision, which Kubernetes shows as `resourceVersion`.
 */
export function describeObject(
  key: string,
  value: Uint8Array,
  { showSecrets, prefix, revision }: DisplayOptions & { readonly revision?: number | undefined } = {},
): ObjectDescription | undefined {
  const stored = decodeValue(value);
  const unreadableDescription = { text: "", object: undefined, hasHidden: false };
  if (stored.format === "encrypted") {
    const keyName = stored.keyName === undefined ? "" : ` (${printable(stored.keyName)})`;
    return { ...unreadableDescription, title: `Encrypted by Kubernetes${keyName}` };
  }
  if (stored.format === "other") {
    const isHidden = !showSecrets && isKeyOfSecret(key, prefix);
    return isHidden
      ? { ...unreadableDescription, title: "A Secret that can't be decoded", hasHidden: true }
      : undefined;
  }
  const pathsToRedact = showSecrets ? [] : secretPaths([stored.object]);
  const redactedObject = redact(stored.object, pathsToRedact);
  const metadata = objectAt(redactedObject, "metadata");
  const object =
    revision === undefined || metadata === undefined
      ? redactedObject
      : { ...redactedObject, metadata: { ...metadata, resourceVersion: String(revision) } };
  const name = [textAt(metadata, "namespace"), textAt(metadata, "name")].filter(Boolean).join("/");
  const title = [textAt(object, "kind"), name, `(${textAt(object, "apiVersion")})`].filter(Boolean).join(" ");
  return { title: printable(title), text: yamlText(object), object, hasHidden: pathsToRedact.length > 0 };
}
