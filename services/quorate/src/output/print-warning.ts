import { textLine } from "./output-format";

export function printWarning(text: string): void {
  process.stderr.write(textLine(`warning: ${text}.`));
}
