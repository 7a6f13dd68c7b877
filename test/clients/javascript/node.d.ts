// Not every Node.js comes with its types. Only those of the client matter here.
declare module "node:*";
