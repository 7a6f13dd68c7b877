// Prints the exports of a declaration file and their members.
// Usage: node names.cjs TYPESCRIPT-PACKAGE FILE
const [typescript, file] = process.argv.slice(2);
const ts = require(typescript);

const program = ts.createProgram([file], { lib: ["lib.es5.d.ts"], types: [] });
const checker = program.getTypeChecker();
const source = program.getSourceFile(file);
for (const exported of checker.getExportsOfModule(checker.getSymbolAtLocation(source))) {
  console.log(`javascript ${exported.name}`);
  const type = checker.getDeclaredTypeOfSymbol(exported);
  for (const alternative of type.isUnion() ? type.types : [type]) {
    for (const member of checker.getPropertiesOfType(alternative)) {
      if (member.declarations?.some((declaration) => declaration.getSourceFile() === source)) {
        console.log(`javascript ${exported.name}.${member.name}`);
      }
    }
  }
}
