name: Problem in the manual
description: A page is wrong, unclear or hard to find.
labels: [documentation]
body:
  - type: input
    id: page
    attributes:
      label: Which page did you read, or which words did you search for?
    validations:
      required: true
  - type: textarea
    id: problem
    attributes:
      label: What were you trying to do, and where did you get stuck?
    validations:
      required: true
