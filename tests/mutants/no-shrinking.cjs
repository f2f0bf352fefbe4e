"use strict";
// The first failure of a property catches a mutant. The search for the smallest one can take a minute, and
// nobody reads its result.
require("fast-check").configureGlobal({ endOnFailure: true });
