import { runLoad, type LoadOptions } from "./load";

// Each run has a process of its own, so that memory and compiled code of one run don't affect the next. The
// first argument has the options as JSON, and the result is written to stdout as JSON.
const options = JSON.parse(process.argv[2] ?? "") as LoadOptions;
runLoad(options).then(
  (result) => {
    process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0));
  },
  (error: unknown) => {
    console.error(error);
    process.exit(1);
  },
);
