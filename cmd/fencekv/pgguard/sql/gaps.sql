  -- The gaps that concern the caller as a holder of the lock $1, one in each line. The libraries log them.
  -- $2 says that the caller shows its token in a name, behind a pooler that mixes names up.
  CREATE OR REPLACE FUNCTION fencekv_gaps(text, boolean) RETURNS text LANGUAGE plpgsql AS $$
  BEGIN
    PERFORM set_config('jit', 'off', true) WHERE current_setting('jit', true) = 'on'; -- it would compile for seconds
    RETURN (SELECT coalesce(string_agg(gap, chr(10)), '') FROM (
{{status}}
    ) status(report), json_array_elements_text(report::json -> 'gaps') gap);
  END $$;
