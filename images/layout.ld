/* The layout of the release binary.

   Most of kraftlet's resident memory is its own code: at a page fault, Linux maps the surrounding 64 kB or more of the file.
   In the compiler's order, the 1.3 MB that `init` runs are spread over nearly all of the code. So code that runs together
   is placed together. The first pattern that matches a function counts. No pattern affects behaviour. */
SECTIONS
{
    .text.init : { INCLUDE images/init-functions.ld }

    /* Code that a sidecar does not run. */
    .text.tools :
    {
        *(.text._ZN8kraftlet3cli7kubectl* .text._ZN8kraftlet6doctor* .text._ZN8kraftlet6inject*)
        *(.text._ZN8kraftlet6signer* .text._ZN8kraftlet7webhook*)
        *(.text.*clap_complete* .text.*indicatif* .text.*annotate_snippets* .text.*gimli*)
    }

    /* The tables for stack unwinding. The program aborts on a panic, and none of its code captures a backtrace. */
    /DISCARD/ : { *(.eh_frame) *(.eh_frame_hdr) *(.gcc_except_table) *(.gcc_except_table.*) }
}
INSERT AFTER .text;
